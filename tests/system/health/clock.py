"""A clock that stands still until a test moves it. The daemon and the workers read it from a file in libfaketime's format."""
import datetime
import pathlib


def read(path):
    """The clock's time in seconds."""
    return datetime.datetime.fromisoformat(pathlib.Path(path).read_text(encoding="ascii") + "+00:00").timestamp()


class Clock:
    def __init__(self, path):
        self.path = path
        self._start = datetime.datetime.now(datetime.timezone.utc).replace(microsecond=0)
        self.set(0)

    def environment(self):
        """For a process that preloads libfaketime. A date without a prefix freezes the monotonic clock too."""
        return {"FAKETIME_TIMESTAMP_FILE": str(self.path), "FAKETIME_NO_CACHE": "1", "TZ": "UTC"}

    def set(self, seconds):
        """`seconds` counts from the clock's start. The file is replaced at once, so that nobody reads half of it."""
        self.now = seconds
        fresh = self.path.with_suffix(".new")
        fresh.write_text(f"{self._start + datetime.timedelta(seconds=seconds):%Y-%m-%d %H:%M:%S.%f}", encoding="ascii")
        fresh.replace(self.path)
