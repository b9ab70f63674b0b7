"""scripts/lib/check-new-files finds planted faults in new files, and none in exempt ones. It runs in a small tree of its own."""
import contextlib
import json
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / "lib"))
import harness  # noqa: E402
from harness import equal  # noqa: E402

UNUSED_IMPORT = "import os\n"
UNTYPED = "def double(number):\n    return 2 * number\n"
REDUNDANT_C = "static inline int same(int a) { return a == a; }\n"


@contextlib.contextmanager
def _tree(files, exempt=()):
    """A project without git, as from an archive."""
    for tool in "flake8", "mypy", "clang-tidy-22", "eslint", "tsc", "shellcheck", "checkstyle", "go", "gofmt":
        if not shutil.which(tool, path="/usr/bin"):
            raise harness.Missing(f"{tool} is not installed")
    with tempfile.TemporaryDirectory() as folder:
        root = pathlib.Path(folder)
        shutil.copytree(harness.ROOT / "scripts/lib/lint", root / "scripts/lib/lint")
        for name in "scripts/lib/check-new-files", ".clang-tidy":
            shutil.copy(harness.ROOT / name, root / name)
        database = [{"directory": folder, "file": name, "command": f"cc -c {name}"} for name in files if name.endswith(".c")]
        for name, text in {**files, "build/compile_commands.json": json.dumps(database), "build/meson-info/bad.py": UNUSED_IMPORT,
                           "scripts/lib/lint/exempt.txt": "\n".join(["scripts/lib/check-new-files", *exempt])}.items():
            (root / name).parent.mkdir(parents=True, exist_ok=True)
            (root / name).write_text(text, encoding="utf-8")
        yield root


def _check(root, build="build"):
    """The exit status, the output, and a "TOOL fails on FILE" for each file that a tool's findings name."""
    done = subprocess.run([root / "scripts/lib/check-new-files", root / build], stdout=subprocess.PIPE,
                          stderr=subprocess.STDOUT, text=True, check=False)
    _, *parts = re.split(r"^(\S+) fails:$", done.stdout, flags=re.M)
    files = [str(path.relative_to(root)) for path in root.rglob("*") if path.is_file()]
    return done.returncode, done.stdout, {f"{tool} fails on {file}" for tool, findings in zip(parts[::2], parts[1::2])
                                          for file in files if re.search(rf"{re.escape(file)}[:(\s]", findings)}


def each_tool_checks_its_own_files():
    files = {"tests/unused.py": UNUSED_IMPORT, "tests/untyped.py": UNTYPED, "scripts/untyped": "#!/usr/bin/python3\n" + UNTYPED,
             "tests/fits.py": "#" * 130 + "\n", "tests/too_long.py": "#" * 131 + "\n",
             "tests/redundant.c": REDUNDANT_C, "src/redundant.c": REDUNDANT_C,
             "tests/new.h": REDUNDANT_C, "tests/uses_new.c": '#include "new.h"\n'}
    with _tree(files) as root:
        status, output, failures = _check(root)
    equal((status, failures), (1, {"flake8 fails on tests/unused.py", "flake8 fails on tests/too_long.py",
                                   "mypy fails on scripts/untyped", "clang-tidy-22 fails on tests/redundant.c",
                                   "clang-tidy-22 fails on tests/new.h"}), output)


def the_scripts_of_the_page_are_linted_and_type_checked():
    markup = 'document.body.innerHTML = "x";\n'
    files = {"src/a/markup.js": markup, "src/a/vendor/theirs.js": markup,
             "src/b/types.d.ts": "interface Job { ms: number }\n",
             "src/b/mistyped.js": "/** @param {Job} job */\nexport const upper = job => job.ms.toUpperCase();\n"}
    with _tree(files) as root:
        status, output, failures = _check(root)
    equal((status, failures), (1, {"eslint fails on src/a/markup.js", "tsc fails on src/b/mistyped.js"}), output)
    assert "'toUpperCase' does not exist on type 'number'" in output, output


def sourced_shell_files_and_node_modules_are_linted_unless_exempt():
    unquoted, loose = "# shellcheck shell=sh\nrm $1\n", "export const isOne = value => value == 1;\n"
    files = {"scripts/lib/new.sh": unquoted, "scripts/lib/old.sh": unquoted, "deploy/new.mjs": loose, "deploy/old.mjs": loose,
             "scripts/lib/uses_old.sh": "# shellcheck shell=sh\n. scripts/lib/old.sh\n",
             "tests/clean.mjs": "export const words = process.argv;\n"}
    with _tree(files, exempt=["scripts/lib/old.sh", "deploy/old.mjs"]) as root:
        status, output, failures = _check(root)
    equal((status, failures), (1, {"shellcheck fails on scripts/lib/new.sh", "eslint fails on deploy/new.mjs"}), output)
    assert "SC2086" in output and "eqeqeq" in output, output


def java_files_are_linted():
    with _tree({"tests/New.java": "import java.util.List;\n\nclass New { }\n"}, exempt=[]) as root:
        status, output, failures = _check(root)
    equal((status, failures), (1, {"checkstyle fails on tests/New.java"}), output)
    assert "UnusedImports" in output, output


def go_files_are_formatted_and_vetted():
    files = {"deploy/a/main.go": "package main\n\nfunc main()  {}\n",
             "deploy/b/main.go": "package main\n\nfunc main() {\n\treturn\n\tmain()\n}\n"}
    with _tree(files) as root:
        status, output, failures = _check(root)
    equal((status, failures), (1, {"gofmt fails on deploy/a/main.go", "go fails on deploy/b/main.go"}), output)
    assert "unreachable code" in output, output


def new_files_may_use_exempt_ones():
    files = {"scripts/old.py": UNUSED_IMPORT + UNTYPED, "scripts/new.py": "import old\n\nold.double(1)\n",
             "tests/old.h": REDUNDANT_C, "tests/new.c": '#include "old.h"\n'}
    with _tree(files, exempt=["scripts/old.py", "tests/old.h"]) as root:
        equal(_check(root)[:2], (0, "3 checks, 0 failed\n"))


def a_moved_file_stays_exempt():
    with _tree({"scripts/lab/old.py": UNUSED_IMPORT, "tests/unit/base/old.c": REDUNDANT_C},
               exempt=["tests/lib/old.py", "tests/unit/old.c"]) as root:
        equal(_check(root)[:2], (0, "0 checks, 0 failed\n"))


def a_new_file_with_the_name_of_an_exempt_one_is_checked():
    with _tree({"tests/a/old.py": UNUSED_IMPORT, "tests/b/old.py": UNUSED_IMPORT}, exempt=["tests/a/old.py"]) as root:
        equal(_check(root)[::2], (1, {"flake8 fails on tests/b/old.py"}))


def a_renamed_file_asks_for_its_line_to_be_changed():
    with _tree({"tests/renamed.py": UNUSED_IMPORT}, exempt=["tests/old.py"]) as root:
        status, output, failures = _check(root)
    equal((status, failures), (1, set()), output)
    assert "lists tests/old.py, which does not exist" in output, output


def a_checkout_has_untracked_files_checked_and_ignored_ones_not():
    with _tree({".gitignore": "/build/\n/ignored.py\n", "ignored.py": UNUSED_IMPORT, "tests/new.py": UNUSED_IMPORT}) as root:
        subprocess.run(["git", "init", "-q", root], check=True, stderr=subprocess.DEVNULL)
        equal(_check(root)[::2], (1, {"flake8 fails on tests/new.py"}))


def a_folder_that_is_no_build_is_refused():
    with _tree({}) as root:
        status, output, _ = _check(root, "scripts")
    assert status == 2 and "has no compile_commands.json" in output, output


harness.main(globals())
