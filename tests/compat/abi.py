"""Compares the build's public headers with a release's, by letting the compiler do it.

Each function returns C code that compiles only if the build's headers keep one part of the release's. The release's enums
and structs are declared again under the prefixes `old_` and `OLD_`, next to the current ones, so the comparison holds on any
architecture. The patterns here only have to understand the release's headers, which never change.
"""
import functools
import os
import pathlib
import re
import shlex
import tempfile

import product

COMPILER = shlex.split(os.environ.get("CC", "cc"))

# The libraries allocate these and pass them to callbacks, so members may be appended. The caller allocates all others.
MAY_GROW = {"hb_dead", "hb_end", "hb_incoming", "hb_lesson"}


def _compile(code, include_folder, *flags):
    with tempfile.NamedTemporaryFile("w", suffix=".c") as source:
        headers = sorted(pathlib.Path(include_folder).glob("harbinger/*.h"))
        source.write("".join(f"#include <harbinger/{path.name}>\n" for path in headers) + code)
        source.flush()
        return product.run(*COMPILER, "-std=c17", f"-I{include_folder}", *flags, source.name)


def assert_compiles(statements):
    """Against the headers that the build installs."""
    assert statements, "nothing was found in the release's headers"
    with tempfile.TemporaryDirectory() as folder:
        for path, file in product.installed().items():
            if path.startswith("includedir/"):
                link = pathlib.Path(folder, path)
                link.parent.mkdir(parents=True, exist_ok=True)
                link.symlink_to(file)
        _compile("\n".join(statements) + "\n", f"{folder}/includedir", "-fsyntax-only")


def assert_worker_compiles(release):
    """worker-header.txt is C code that uses each public name of harbinger_report.h with its type."""
    rabbitmq_flags = shlex.split(product.run("pkg-config", "--cflags", "librabbitmq"))
    product.run(*COMPILER, *rabbitmq_flags, "-fsyntax-only", "-Werror=incompatible-pointer-types", "-Werror=int-conversion",
                "-include", product.example("c/harbinger_report.h"), "-x", "c", release.folder / "worker-header.txt")


@functools.cache
def _old_declarations(release):
    return " ".join(_compile("", release.folder / "include", "-E", "-P").split())


def _require(condition, complaint):
    return f'_Static_assert({condition}, "{complaint}");'


def _old_enums(release):
    return [f"enum {{{body.replace('HB_', 'OLD_HB_')}}};" for body in
            re.findall(r"enum (?:hb_\w+ )?\{( HB_[^}]*)\}", _old_declarations(release))]


def functions(release):
    found = re.findall(r'visibility\("default"\)\)\) ([^;(]*?)(hb_\w+)(\([^;]*\));', _old_declarations(release))
    return [_require(f"__builtin_types_compatible_p(__typeof__({name}), {result}{parameters})", f"the type of {name} changed")
            for result, name, parameters in found]


def constants(release):
    """Enumerators and macros keep their values. HB_N_* count the members of an enum, so they may grow."""
    enums = _old_enums(release)
    statements = [_require(f"(int){name} {'>=' if name.startswith('HB_N_') else '=='} (int)OLD_{name}", f"{name} changed")
                  for name in re.findall(r"OLD_(HB_\w+)", " ".join(enums))]
    macros = _compile("", release.folder / "include", "-E", "-dM")
    for name, value in re.findall(r"^#define (HB_\w+|HARBINGER_VERSION)\b(.*)", macros, re.M):
        statements.append(f"#ifndef {name}\n#error {name} is missing\n#endif")
        if re.fullmatch(r" \(?-?\d+\)?", value):
            statements.append(_require(f"{name} =={value}", f"{name} changed"))
    return enums + statements


def measured_layouts(release):
    """The sizes, offsets and constants that the release's own compiler found on x86-64."""
    return [_require(line, line) for line in sorted(release.lines("layouts.txt"))]


def _member_names(body):
    for declaration in body.split(";")[:-1]:
        callback = re.search(r"\(\*(\w+)\)", declaration)
        yield from [callback[1]] if callback else re.findall(r"(\w+)(?:\[\w+\])? ?(?:,|$)", declaration)


def struct_layouts(release):
    statements = _old_enums(release)
    for name, body in re.findall(r"struct (hb_\w+) \{([^}]*)\}", _old_declarations(release)):
        new, old = f"struct {name}", f"struct old_{name}"
        statements.append(f"{old} {{{body.replace('HB_', 'OLD_HB_')}}};")
        statements.append(_require(f"sizeof({new}) {'>=' if name in MAY_GROW else '=='} sizeof({old})",
                                   f"the size of {new} changed"))
        for member in _member_names(body):
            statements.append(_require(f"offsetof({new}, {member}) == offsetof({old}, {member})", f"{name}.{member} moved"))
            statements.append(_require(
                f"__builtin_types_compatible_p(__typeof__((({new} *)0)->{member}), __typeof__((({old} *)0)->{member}))",
                f"the type of {name}.{member} changed"))
    return statements
