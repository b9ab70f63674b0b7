"""record.py: writes the lists that the release's folder lacks, from the build in HARBINGER_BUILD. Run it under with-rabbit.

The build and the source tree must be those of the release. A file that exists is never changed.
"""
import json
import pathlib
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "lib"))
import offline  # noqa: E402
import online  # noqa: E402
import release  # noqa: E402

SOURCES = {
    "commands.txt": offline.commands,
    "libharbinger.symbols": lambda: offline.symbols("libharbinger"),
    "libharbinger-client.symbols": lambda: offline.symbols("libharbinger-client"),
    "installed.txt": offline.installed_paths,
    "log-events.txt": offline.log_events,
    "header-names.txt": offline.header_names,
    "json-files.txt": offline.json_of_file_commands,
    "json-daemon.txt": offline.json_of_daemon_commands,
    "json-check.txt": online.json_of_check,
    "label-values.txt": lambda: online.names("label_values"),
    "log-fields.txt": lambda: online.names("log_fields"),
    "worker-headers.txt": lambda: online.names("headers"),
    "failed.parked.json": online.park_a_failed_job,
    "refused.parked.json": online.park_a_refused_job,
    "failed.listed.json": lambda: online.listed(release.document("failed.parked.json")),
    "refused.listed.json": lambda: online.listed(release.document("refused.parked.json")),
    "failed.redriven.json": lambda: online.redriven(release.document("failed.parked.json")),
    "refused.redriven.json": lambda: online.redriven(release.document("refused.parked.json")),
}

for name, source in SOURCES.items():
    path = release.FOLDER / name
    if not path.exists():
        found = source()
        text = "\n".join(sorted(found)) if isinstance(found, set) else json.dumps(found, indent=1)
        path.write_text(text + "\n", encoding="utf-8")
        print(f"wrote {path}")
