"""hide_packages.py MIRROR BUILD-DIR COMPILER PACKAGE...: marks the files that a minimal Debian with these packages would lack.

Such a system has Debian's required packages, the named ones, and whatever they depend on. For each other file or folder in /usr,
/opt, ~/.local and scripts/lib/cache-folder, MIRROR gets an empty file of the same path.
tests/lib/hidefiles.c reads these markers. The checkout, BUILD-DIR, the compiler and the temporary folder
stay visible wherever they are.

The exit status is 1 if a package is not installed, or if the build has included a header that is now hidden.
"""
import collections
import functools
import os
import pathlib
import re
import subprocess
import sys
import tempfile
from typing import Iterable, Iterator

ROOT = pathlib.Path(__file__).resolve().parents[2]
FIELDS = "db:Status-Status", "binary:Package", "Package", "Essential", "Priority", "Provides", "Pre-Depends", "Depends"


@functools.cache
def resolve(path: str) -> str:
    return os.path.realpath(path)


def output(*command: str) -> list[str]:
    return subprocess.run(command, stdout=subprocess.PIPE, text=True, errors="surrogateescape", check=True).stdout.splitlines()


def relations(field: str) -> list[list[str]]:
    """Turns "a (>= 1) | b:any, c" into [["a", "b"], ["c"]]."""
    return [re.findall(r"(?:^|\|)\s*([^\s:(|]+)", choices) for choices in field.split(",") if choices.strip()]


def minimal_system(wanted: list[str]) -> set[str]:
    """The installed packages that apt would also install there. Like apt, it prefers a dependency's first choice."""
    real, virtual = collections.defaultdict(list), collections.defaultdict(list)
    depends, pending = {}, [[name] for name in ("apt", *wanted)]
    for row in output("dpkg-query", "-W", "-f", "\t".join(f"${{{field}}}" for field in FIELDS) + "\n"):
        status, package, name, essential, priority, provides, *needs = row.split("\t")
        if status != "installed":
            continue
        real[name].append(package)
        for provided, in relations(provides):
            virtual[provided].append(package)
        depends[package] = relations(",".join(needs))
        if essential == "yes" or priority == "required":
            pending.append([name])
    if missing := [name for name in wanted if name not in real and name not in virtual]:
        sys.exit(f"these packages are not installed: {' '.join(missing)}")

    found: set[str] = set()
    while pending:
        providers = (real.get(name) or virtual.get(name) for name in pending.pop())
        for package in set(next(filter(None, providers), [])) - found:
            found.add(package)
            pending += depends[package]
    return found


def files_of(packages: Iterable[str]) -> set[str]:
    """dpkg lists /bin/sh for what is /usr/bin/sh on disk, so the folders are resolved."""
    paths = (os.path.split(line) for line in output("dpkg-query", "-L", *packages) if line.startswith("/"))
    return {os.path.join(resolve(folder), name) for folder, name in paths}


def is_generated(entry: os.DirEntry[str], visible: set[str]) -> bool:
    """Whether the installation of the visible files creates it, although no package lists it."""
    if entry.is_symlink() and os.readlink(entry).startswith("/etc/alternatives/"):
        return resolve(entry.path) in visible
    return entry.name == "__pycache__"


def hidden_below(folder: str, visible: set[str], kept: set[str]) -> Iterator[str]:
    """The topmost paths to hide. The folders in `kept` stay visible with all that is in them."""
    if folder in kept or not os.access(folder, os.R_OK | os.X_OK):
        return
    for entry in list(os.scandir(folder)):
        if entry.path not in visible:
            if not is_generated(entry, visible):
                yield entry.path
        elif entry.is_dir(follow_symlinks=False):
            yield from hidden_below(entry.path, visible, kept)


def hidden_headers(build: str, hidden: set[str]) -> list[str]:
    """The tests are compiled before anything is hidden, so this looks at what the compiler has read."""
    headers = {line.strip() for line in set(output("ninja", "-C", build, "-t", "deps")) if line.startswith("    /")}
    paths = {pathlib.Path(resolve(header)) for header in headers}
    return sorted(str(path) for path in paths if not hidden.isdisjoint(map(str, (path, *path.parents))))


def main(arguments: list[str]) -> None:
    if len(arguments) < 4:
        sys.exit(__doc__)
    mirror, build, compiler, *packages = arguments
    kept = {resolve(folder) for folder in (str(ROOT), build, mirror, tempfile.gettempdir())}
    if compiler.startswith("/usr/bin/"):
        packages.append(os.path.basename(compiler))
    else:  # a GCC from elsewhere has its own headers in PREFIX/lib/gcc/TARGET/VERSION/include
        kept |= {compiler, str(pathlib.Path(resolve(*output(compiler, "-print-file-name=include"))).parents[4])}
    visible = files_of(minimal_system(packages)) | kept | {str(path) for folder in kept for path in pathlib.Path(folder).parents}
    trees = ["/usr", "/opt", os.path.expanduser("~/.local"), *output(str(ROOT / "scripts/lib/cache-folder"))]
    hidden: set[str] = set()
    for tree in sorted(map(resolve, trees)):
        if hidden.isdisjoint(map(str, (pathlib.Path(tree), *pathlib.Path(tree).parents))):
            hidden.update(hidden_below(tree, visible, kept))
    for folder in {os.path.dirname(path) for path in hidden}:
        os.makedirs(mirror + folder, exist_ok=True)
    for path in hidden:
        os.close(os.open(mirror + path, os.O_CREAT | os.O_WRONLY, 0o644))
    if headers := hidden_headers(build, hidden):
        sys.exit("\n    ".join(["the build includes headers that `scripts/deps test` does not install:", *headers]))


if __name__ == "__main__":
    main(sys.argv[1:])
