"""Every relative link and anchor in the Markdown files resolves, and the index lists every page of the manual."""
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


def the_index_lists_every_page() -> None:
    docs = harness.ROOT / "docs"
    listed = {link.partition("#")[0] for link in _links(docs / "README.md")}
    unlisted = {page.relative_to(docs).as_posix() for page in docs.rglob("*.md")} - listed
    equal(unlisted, {"README.md"}, "pages that docs/README.md lacks")


def the_pages_that_programs_and_examples_name_exist() -> None:
    files = [path for name in ("config", "deploy", "include", "scripts", "src") for path in (harness.ROOT / name).rglob("*")
             if path.is_file() and not {"node_modules", "__pycache__"} & set(path.parts)]
    missing = {f"{path.relative_to(harness.ROOT)}: {page}" for path in files
               for page in re.findall(r"\bdocs/[\w/-]+\.md", path.read_text(encoding="utf-8", errors="replace"))
               if not (harness.ROOT / page).exists()}
    equal(missing, set(), "missing pages")


def the_pages_and_headings_that_alerts_name_exist() -> None:
    alerts = (harness.ROOT / "deploy/prometheus/alerts.yaml").read_text(encoding="utf-8")
    named = re.findall(r'([\w/-]+\.md)(?:, \\"([^"]+)\\")?', alerts)
    assert any(heading for _, heading in named), named
    for page, heading in named:
        text = _prose(harness.ROOT / "docs" / page)
        assert not heading or f"# {heading}\n" in text, f"docs/{page} lacks the heading {heading!r}"


def a_missing_file_and_a_missing_heading_are_found() -> None:
    with tempfile.TemporaryDirectory() as folder:
        page = pathlib.Path(folder) / "a.md"
        page.write_text("# The `a.b` option\n## Twice\n## Twice\n```\n# Code\n[x](code.md)\n```\n"
                        "[x](#the-ab-option) [x](a.md#twice-1) [x](https://example.org/b.md) `[x](code.md)`\n"
                        "[x](b.md) [`x`](a.md#twice-2) [x](#code) ![x](c.png)\n\n[x]: d.md\n", encoding="utf-8")
        equal(_broken(page), ["b.md", "a.md#twice-2", "#code", "c.png", "d.md"], "broken links")


harness.main(globals())
