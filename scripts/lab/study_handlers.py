"""Generates the data of the feature-signal study by running the paper's seven handlers on inputs of many sizes.

A duration is the CPU time of the handler, so other load on the machine hardly changes it. The control, http_call, only draws
the time that it would sleep. The seed decides which jobs run, and the machine decides how long they take.
"""
import functools
import hashlib
import io
import json
import pathlib
import random
import re
import sqlite3
import sysconfig
import time
import zlib
from typing import Any, Callable

from study_jobs import SIZE, Arrival, Features, Job

WEIGHTS = {"resize_image": 3, "compress_file": 3, "parse_json": 3, "index_text": 2, "checksum": 2, "sqlite_report": 1,
           "http_call": 3}
SIZE_FIELDS = ("pixels", "rows", SIZE)  # a job's size is the first of these that it has
SMALL_MEGAPIXELS, LARGE_MEGAPIXELS = (0.05, 0.1, 0.2, 0.3, 0.5, 1), (4, 8, 12)
LARGE_SHARE, LARGE_SHARE_SHIFTED = 0.15, 0.6

Work = tuple[Callable[[], object], Features]


@functools.cache
def photo(megapixels: float) -> tuple[bytes, int, int]:
    from PIL import Image
    width = int((megapixels * 1e6 * 4 / 3) ** 0.5)
    height = width * 3 // 4
    grain = Image.frombytes("RGB", (160, 120), random.Random(0).randbytes(160 * 120 * 3))
    out = io.BytesIO()
    grain.resize((width, height)).save(out, "JPEG", quality=90)
    return out.getvalue(), width, height


def thumbnails(jpeg: bytes) -> None:
    from PIL import Image
    image = Image.open(io.BytesIO(jpeg)).convert("RGB")
    for edge in 1600, 800, 200:
        image.thumbnail((edge, edge))
        image.save(io.BytesIO(), "JPEG", quality=82)


@functools.cache
def source_files() -> list[bytes]:
    """Up to 400 files of Python's standard library, of 1 to 600 kB."""
    folder = pathlib.Path(sysconfig.get_path("stdlib"))
    paths = sorted([*folder.glob("*.py"), *folder.glob("*/*.py")])
    return [path.read_bytes() for path in paths if 1000 <= path.stat().st_size <= 600000][:400]


@functools.cache
def all_rows() -> list[tuple[str, str, float, float]]:
    draw = random.Random(0)
    return [(f"app{draw.randrange(100)}", f"function{draw.randrange(400)}", i / 7, draw.expovariate(1)) for i in range(51000)]


def report(rows: list[Any]) -> None:
    database = sqlite3.connect(":memory:")
    database.execute("create table calls (app, function, at, duration)")
    database.executemany("insert into calls values (?, ?, ?, ?)", rows)
    database.execute("select function, count(*), avg(duration) from calls group by function").fetchall()
    database.close()


def image_work(draw: random.Random, shifted: bool) -> Work:
    is_large = draw.random() < (LARGE_SHARE_SHIFTED if shifted else LARGE_SHARE)
    jpeg, width, height = photo(draw.choice(LARGE_MEGAPIXELS if is_large else SMALL_MEGAPIXELS))
    return lambda: thumbnails(jpeg), {SIZE: len(jpeg), "width": width, "height": height, "pixels": width * height}


def rows_work(kind: str, draw: random.Random) -> Work:
    rows = all_rows()[:int(10 ** draw.uniform(1.5, 4.7))]
    text = json.dumps(rows)
    return lambda: json.loads(text) if kind == "parse_json" else report(rows), {SIZE: len(text), "rows": len(rows)}


def file_work(kind: str, draw: random.Random) -> Work:
    data = draw.choice(source_files())
    handlers: dict[str, Callable[[], object]] = {"compress_file": lambda: zlib.compress(data, 6),
                                                 "index_text": lambda: set(re.findall(rb"\w+", data)),
                                                 "checksum": lambda: hashlib.sha256(data).digest()}
    return handlers[kind], {SIZE: len(data)}


def run_job(kind: str, draw: random.Random, shifted: bool) -> tuple[float, Features]:
    if kind == "http_call":
        return 30 * draw.lognormvariate(0, 0.5), {SIZE: draw.randint(200, 2000)}
    handler, features = (image_work(draw, shifted) if kind == "resize_image" else
                         rows_work(kind, draw) if kind in ("parse_json", "sqlite_report") else file_work(kind, draw))
    began = time.thread_time()
    handler()
    return (time.thread_time() - began) * 1000, features


def measured_jobs(n_jobs: int, seed: int) -> list[Job]:
    """One worker runs the jobs back to back. In the second half, more of the images are large."""
    draw, jobs, now_ms = random.Random(seed), [], 0.0
    for i, kind in enumerate(draw.choices(list(WEIGHTS), list(WEIGHTS.values()), k=n_jobs)):
        duration_ms, features = run_job(kind, draw, shifted=i >= n_jobs // 2)
        arrival = Arrival(now_ms, "", kind, {name: float(value) for name, value in features.items()})
        jobs.append(Job(arrival, duration_ms, now_ms + duration_ms))
        now_ms += duration_ms + 0.001
    return jobs
