"""Every relative link and anchor in the Markdown files resolves, as does each page that a program names."""
import collections
import pathlib
import re
import sys
import tempfile
import urllib.parse

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / "lib"))
import harness  # noqa: E402
from harness import equal  # noqa: E402

FOLDERS = ("config", "deploy", "docs", "include", "scripts", "src", "tests")


def _prose(page: pathlib.Path) -> str:
    return re.sub(r"^ *```.*?^ *```$", "", page.read_text(encoding="utf-8"), flags=re.M | re.S)


def _anchors(page: pathlib.Path) -> set[str]:
    """The anchors that GitHub gives the headings. A repeated heading gets a number."""
    titles = (re.sub(r"\]\([^)]*\)", "", title) for title in re.findall(r"^#+ +(.+?) *$", _prose(page), re.M))
    counts = collections.Counter(re.sub(r"[^\w -]", "", title.lower()).replace(" ", "-") for title in titles)
    return {f"{name}-{n}" if n else name for name, count in counts.items() for n in range(count)}


def _links(page: pathlib.Path) -> list[str]:
    text = re.sub(r"`[^`\n]*`", "", _prose(page))
    found = re.findall(r"\]\(([^)\s]+)[^)]*\)|^\[[^]]+\]: +(\S+)|\b(?:src|href)=\"([^\"]+)\"", text, re.M)
    return [link for link in map("".join, found) if not urllib.parse.urlsplit(link).scheme]


def _broken(page: pathlib.Path) -> list[str]:
    def resolves(link: str) -> bool:
        path, _, anchor = urllib.parse.unquote(link).partition("#")
        target = page.parent / path if path else page
        return target.exists() and (not anchor or target.suffix != ".md" or anchor in _anchors(target))
    return [link for link in _links(page) if not resolves(link)]


def relative_links_and_anchors_resolve() -> None:
    pages = [*harness.ROOT.glob("*.md"), *(page for name in FOLDERS for page in (harness.ROOT / name).rglob("*.md"))]
    broken = [f"{page.relative_to(harness.ROOT)}: {link}" for page in pages if "node_modules" not in page.parts
              for link in _broken(page)]
    assert not broken, "broken links:\n" + "\n".join(broken)


def the_readme_lists_every_page() -> None:
    pages = {page.relative_to(harness.ROOT).as_posix() for page in (harness.ROOT / "docs").rglob("*.md")}
    unlisted = pages - set(_links(harness.ROOT / "README.md"))
    equal(unlisted, set(), "pages that the README lacks")


def _named_pages(text: str) -> list[tuple[str, str]]:
    """Each page of the manual that a comment or a message names, with the heading in quotes that may follow it."""
    folders = "docs/|doc/harbinger/|(?=(?:reference|contributing|measurements)/)"
    return re.findall(rf'(?:\b(?:{folders})|(?:\.Pa|[Ss]ee) )(?!docs/|share/)([a-z][\w/-]*\.md)(?:, \\?"([^"\\\n]+))?', text)


def _is_missing(page: str, heading: str) -> bool:
    path = harness.ROOT / "docs" / page
    return not path.exists() or bool(heading and not re.search(rf"^#+ (\d+\. )?{re.escape(heading)}$", _prose(path), re.M))


def the_pages_and_headings_that_code_messages_and_alerts_name_exist() -> None:
    """The releases' own files in tests/stored never change."""
    files = [path for name in FOLDERS for path in (harness.ROOT / name).rglob("*")
             if path.is_file() and path.suffix != ".md" and path.name != "test_links.py"
             and not {"node_modules", "__pycache__"} & set(path.parts) and not re.search(r"tests/stored/\w+/", path.as_posix())]
    named = {(path.relative_to(harness.ROOT).as_posix(), *place) for path in files
             for place in _named_pages(path.read_text(encoding="utf-8", errors="replace"))}
    assert ("deploy/prometheus/alerts.yaml", "operating.md", "When Harbinger is down") in named
    equal(sorted(place for place in named if _is_missing(*place[1:])), [], "missing pages and headings")


def a_page_is_found_however_it_is_named() -> None:
    text = 'see docs/a.md, "One" and reference/b.md. See c.md, \\"Two\\".\n.Pa share/doc/harbinger/d.md\n.Pa e.md\nREADME.md'
    equal(_named_pages(text), [("a.md", "One"), ("reference/b.md", ""), ("c.md", "Two"), ("d.md", ""), ("e.md", "")])


def a_missing_file_and_a_missing_heading_are_found() -> None:
    with tempfile.TemporaryDirectory() as folder:
        page = pathlib.Path(folder) / "a.md"
        page.write_text("# The `a.b` option\n## Twice\n## Twice\n```\n# Code\n[x](code.md)\n```\n"
                        "[x](#the-ab-option) [x](a.md#twice-1) [x](https://example.org/b.md) `[x](code.md)`\n"
                        "[x](b.md) [`x`](a.md#twice-2) [x](#code) ![x](c.png)\n\n[x]: d.md\n", encoding="utf-8")
        equal(_broken(page), ["b.md", "a.md#twice-2", "#code", "c.png", "d.md"], "broken links")


harness.main(globals())
