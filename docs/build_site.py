"""Build the manual as a searchable site: ``python docs/build_site.py FOLDER``.

The navigation comes from the index, ``docs/README.md``. A broken link or anchor fails the build, and so does
a user page that the index does not list.
"""

from __future__ import annotations

import argparse
import json
import logging
import re
import shutil
import sys
import tempfile
from pathlib import Path
from typing import Any

from mkdocs.commands.build import build
from mkdocs.config import load_config
from mkdocs.exceptions import MkDocsException

ROOT = Path(__file__).resolve().parents[1]
INDEX = "docs/README.md"
STYLE = ROOT / "docs/site.css"
PAGES = ("*.md", "docs/**/*.md", "scenarios/**/*.md", "tests/bench/README.md")
UNLISTED = "/docs/contributing/\n/scenarios/\n/tests/"
"""The pages that need no entry in the index."""

Section = list[dict[str, Any]]


def navigation(root: Path) -> Section:
    """Convert the index's headings and lists of links to a navigation tree."""
    sections: list[Section] = [[{"Seatrial": "README.md"}, {"Index": INDEX}]]
    for line in (root / INDEX).read_text(encoding="utf-8").splitlines():
        if heading := re.fullmatch(r"#(#+) (.+)", line):
            sections[len(heading[1]) :] = [[]]
            sections[-2].append({heading[2]: sections[-1]})
        elif link := re.match(r"- \[(.+?)\]\((.+?)\)", line):
            page = (root / "docs" / link[2]).resolve().relative_to(root)
            sections[-1].append({link[1].replace("`", ""): str(page)})
    return sections[0]


def sources(root: Path) -> set[Path]:
    """Return the pages, and the files of the repository that they link to."""
    pages = {page for pattern in PAGES for page in root.glob(pattern)}
    linked = {
        (page.parent / target).resolve()
        for page in pages
        for target in re.findall(r"\]\(([^)\s#]+)", page.read_text(encoding="utf-8"))
    }
    return pages | {path for path in linked if path.is_relative_to(root) and path.is_file()}


def anchor(heading: str, separator: str) -> str:
    """Return a heading's anchor as GitHub and GitLab make it."""
    return re.sub(r"[^\w\- ]", "", heading.lower()).replace(" ", separator)


def drop_whole_pages(index: Path) -> None:
    """Keep only the sections in the search index. MkDocs also indexes each page, which doubles every hit."""
    data = json.loads(index.read_text(encoding="utf-8"))
    data["docs"] = [entry for entry in data["docs"] if "#" in entry["location"]]
    index.write_text(json.dumps(data), encoding="utf-8")


def build_site(root: Path, folder: Path) -> None:
    """Write the site of the repository at ``root``. Raises MkDocsException after logging each problem."""
    with tempfile.TemporaryDirectory() as scratch:
        pages, config = Path(scratch, "pages"), Path(scratch, "mkdocs.yml")
        for source in sources(root):  # they keep their paths, so that relative links work in both forms
            copy = pages / source.relative_to(root)
            copy.parent.mkdir(parents=True, exist_ok=True)
            shutil.copyfile(source, copy)
        shutil.copyfile(STYLE, pages / STYLE.name)
        config.write_text("site_name: Seatrial\n")
        build(
            load_config(
                str(config),
                docs_dir=str(pages),
                site_dir=str(folder.resolve()),
                nav=navigation(root),
                not_in_nav=UNLISTED,
                strict=True,
                use_directory_urls=False,
                theme={"name": "readthedocs", "highlightjs": False},  # highlighting would load from a CDN
                extra_css=[STYLE.name],
                markdown_extensions=[{"toc": {"slugify": anchor}}],
                validation=dict.fromkeys(("omitted_files", "unrecognized_links", "anchors"), "warn"),
            )
        )
    drop_whole_pages(folder / "search/search_index.json")


def main() -> int:
    """Build the site in the folder that the command line names, and return the exit code."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("folder", type=Path, help="a new or empty folder")
    folder = parser.parse_args().folder
    if folder.exists() and any(folder.iterdir()):  # MkDocs would delete its contents
        parser.error(f"{folder} is not empty: remove it, or choose another folder")
    logging.basicConfig(format="%(message)s")
    try:
        build_site(ROOT, folder)
    except MkDocsException as error:
        print(error, file=sys.stderr)
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
