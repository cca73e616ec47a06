"""The manual builds as a searchable site, and a broken link or an unlisted page fails the build."""

import json
import re
import runpy
from pathlib import Path

import pytest
from markdown_it import MarkdownIt
from mkdocs.exceptions import MkDocsException

ROOT = Path(__file__).resolve().parents[1]
build_site = runpy.run_path(str(ROOT / "docs/build_site.py"))["build_site"]


def blocks(html):
    return {tag: len(re.findall(rf"<{tag}[ >]", html)) for tag in ("table", "pre", "li")}


@pytest.mark.long
def test_documentation_site_builds_and_its_pages_have_the_same_structure_as_on_github(tmp_path):
    build_site(ROOT, tmp_path)
    indexed = json.loads((tmp_path / "search/search_index.json").read_text())["docs"]
    assert "soundness.html#resolution" in {entry["location"].removeprefix("docs/") for entry in indexed}
    assert "docs/soundness.html" not in {entry["location"] for entry in indexed}
    github = MarkdownIt("commonmark").enable("table")
    different = {}
    for page in ROOT.glob("docs/**/*.md"):
        built = (tmp_path / page.relative_to(ROOT)).with_name(page.stem.replace("README", "index") + ".html")
        content = built.read_text().partition('itemprop="articleBody"')[2].partition("<footer>")[0]
        if blocks(content) != (expected := blocks(github.render(page.read_text()))):
            different[page.name] = blocks(content), expected
    assert not different, "put an empty line before each list and table, and indent their parts by four"


@pytest.mark.parametrize(
    ("page", "text", "builds"),
    [
        ("a.md", "# A\n\n[top](a.md#a)", True),
        ("a.md", "[missing](b.md)", False),
        ("a.md", "[missing](a.md#nowhere)", False),
        ("unlisted.md", "# Unlisted", False),
    ],
)
def test_a_broken_link_or_an_unlisted_page_fails_the_build(tmp_path, page, text, builds):
    docs = tmp_path / "root/docs"
    docs.mkdir(parents=True)
    (docs.parent / "README.md").write_text("# Home")
    (docs / "README.md").write_text("## Guides\n\n- [A](a.md)")
    (docs / "a.md").write_text("# A")
    (docs / page).write_text(text)
    try:
        build_site(docs.parent, tmp_path / "site")
    except MkDocsException:
        assert not builds
    else:
        assert builds
