"""record.py: writes the files that a release's folder lacks, from the build in HARBINGER_BUILD. Run it under with-rabbit.

The build and the source tree must be those of the release, whose version chooses the folder.
A file that exists is never changed.
"""
import json
import pathlib
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "lib"))
import offline  # noqa: E402
import online  # noqa: E402
import product  # noqa: E402
import scenes  # noqa: E402
from release import RELEASES, V0_1, V0_2  # noqa: E402


def messages_between_replicas():
    """The daemon's peer plays what the daemon itself has sent earlier, so the release has written every message."""
    messages = {}
    for scene in scenes.ALL:
        scene(messages, messages)
    return messages


SOURCES_0_1 = {
    "commands.txt": offline.commands,
    "libharbinger.symbols": lambda: offline.symbols("libharbinger"),
    "libharbinger-client.symbols": lambda: offline.symbols("libharbinger-client"),
    "installed.txt": offline.installed_paths,
    "log-events.txt": offline.log_events,
    "header-names.txt": offline.header_names,
    "json-files.txt": offline.json_of_file_commands_0_1,
    "json-daemon.txt": offline.json_of_daemon_commands,
    "json-check.txt": online.json_of_check,
    "label-values.txt": lambda: online.names("label_values"),
    "log-fields.txt": lambda: online.names("log_fields"),
    "worker-headers.txt": lambda: online.names("headers"),
    "failed.parked.json": online.park_a_failed_job,
    "refused.parked.json": online.park_a_refused_job,
    "failed.listed.json": lambda: online.listed(V0_1.document("failed.parked.json")),
    "refused.listed.json": lambda: online.listed(V0_1.document("refused.parked.json")),
    "failed.redriven.json": lambda: online.redriven(V0_1.document("failed.parked.json")),
    "refused.redriven.json": lambda: online.redriven(V0_1.document("refused.parked.json")),
}
SOURCES = {V0_1: SOURCES_0_1, V0_2: {"replicas.json": messages_between_replicas}}

release, = (one for one in RELEASES if one.version in product.harbingerd("--version").split())
for name, source in SOURCES[release].items():
    path = release.folder / name
    if not path.exists():
        found = source()
        text = "\n".join(sorted(found)) if isinstance(found, set) else json.dumps(found, indent=1)
        path.write_text(text + "\n", encoding="utf-8")
        print(f"wrote {path}")
