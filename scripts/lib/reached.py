"""reached.py BUILD: how many lines of each parser the kept inputs of the fuzzers reach; at least 80 % of each are wanted.

Called by scripts/ci reach, whose build counts them.
"""
import json
import os
import pathlib
import subprocess
import sys
import tempfile

WANTED = 80
PARSERS = {"amqp": ("io/amqp/codec.c", "io/amqp/header.c", "io/amqp/props.c", "io/amqp/uri.c"),
           "config": ("config/conf_value.c", "config/conf_yaml.c"),
           "report": ("core/pipeline/report.c",), "snapshot": ("core/predict/snapshot.c", "core/predict/snapshot_sept.c"),
           "split": ("io/proxy/split.c",)}


def lines(program, inputs):
    """{source file below src: share of its lines in %}"""
    with tempfile.TemporaryDirectory() as name:
        raw, counts = pathlib.Path(name, "raw"), pathlib.Path(name, "counts")
        subprocess.run([program, inputs], check=True, env={**os.environ, "LLVM_PROFILE_FILE": str(raw)})
        subprocess.run(["llvm-profdata-22", "merge", "-o", counts, raw], check=True)
        text = subprocess.run(["llvm-cov-22", "export", "-summary-only", f"-instr-profile={counts}", program], check=True,
                              stdout=subprocess.PIPE).stdout
    return {file["filename"].split("/src/")[-1]: file["summary"]["lines"]["percent"]
            for file in json.loads(text)["data"][0]["files"]}


few = 0
for target, files in PARSERS.items():
    reached = lines(pathlib.Path(sys.argv[1], f"tests/fuzz/fuzz_{target}"), f"tests/fuzz/corpus/{target}")
    for file in files:
        print(f"{file:<32}{reached[file]:5.1f} %", flush=True)
        few += reached[file] < WANTED
sys.exit(1 if few else 0)
