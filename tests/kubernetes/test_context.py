"""What `COPY .` takes from a checkout in which somebody has worked. buildah reads .dockerignore as Docker does. Needs root."""
import pathlib
import subprocess
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "lib"))
import harness  # noqa: E402

LEFT_BEHIND = ("build/build.ninja", "build-package/source/meson.build", "venv/bin/pip", ".git/HEAD", "harbinger.password",
               "node_modules/a/index.js", "deploy/clients/node/node_modules/a/index.js", "scripts/lab/__pycache__/a.pyc",
               "deploy/clients/python/build/lib/a.py", "deploy/clients/java/target/a.jar")


def the_context_has_every_source_and_nothing_that_was_built() -> None:
    sources = subprocess.check_output(["git", "-c", f"safe.directory={harness.ROOT}", "ls-files"], cwd=harness.ROOT,
                                      text=True).splitlines()
    with tempfile.TemporaryDirectory() as name:
        folder = pathlib.Path(name)
        context, copy = folder / "context", folder / "copy"
        for file in *sources, *LEFT_BEHIND:
            (context / file).parent.mkdir(parents=True, exist_ok=True)
            (context / file).write_bytes((harness.ROOT / file).read_bytes() if file.endswith("ignore") else b"")
        (folder / "Containerfile").write_text("FROM scratch\nCOPY . /\n", encoding="ascii")
        subprocess.run(["buildah", f"--root={folder}/storage", f"--runroot={folder}/run", "--storage-driver=vfs", "build",
                        "--quiet", "--pull-never", "--isolation=chroot", f"--file={folder}/Containerfile",
                        f"--output=type=local,dest={copy}", context], stdout=sys.stderr, check=True)
        copied = {file.relative_to(copy).as_posix() for file in copy.rglob("*") if file.is_file()}
    harness.equal(sorted(copied - set(sources)), [], "files that are no sources")
    harness.equal(sorted(set(sources) - copied), [], "missing sources")


harness.main(globals())
