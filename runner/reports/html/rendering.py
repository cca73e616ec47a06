"""Renders HTML reports from auto-escaping templates with a shared stylesheet.

The Content Security Policy allows the script by hash only, so text from a node can never execute.
"""

from __future__ import annotations

import base64
import gzip
import hashlib
import json
from functools import cache
from pathlib import Path
from typing import Any

from jinja2 import Environment, FileSystemLoader, StrictUndefined
from markupsafe import Markup

from runner.reports.formatting import clean

HERE = Path(__file__).parent
SCRIPTS = (
    "recording.js",
    "lanes.js",
    "graph.js",
    "fact_chart.js",
    "log_search.js",
    "log_panel.js",
    "page.js",
)


def render_page(template: str, **values: Any) -> str:
    """Render a complete page. Values are escaped as text."""
    style, script = _text("page.css"), "\n".join(map(_text, SCRIPTS))
    # The page's Content-Security-Policy allows only the script with this hash.
    digest = base64.b64encode(hashlib.sha256(script.encode()).digest()).decode()
    text = _environment().get_template(template).render(
        style=Markup(style), script=Markup(script), allowed=Markup(f"'sha256-{digest}'"), **values
    )  # fmt: skip
    # Replace lone surrogates, which cannot be written as UTF-8.
    return text.encode("utf-8", "replace").decode()


def pack_data(data: Any) -> str:
    """Encode data for the page's script as gzipped JSON in base64."""
    text = json.dumps(data, separators=(",", ":"), ensure_ascii=False, allow_nan=False)
    return base64.b64encode(gzip.compress(text.encode("utf-8", "replace"), mtime=0)).decode()


def compile_templates(*names: str) -> None:
    """Compile templates before their first use."""
    for name in names:
        _environment().get_template(name)


@cache
def _environment() -> Environment:
    return Environment(
        loader=FileSystemLoader(HERE / "templates"),
        autoescape=True,
        undefined=StrictUndefined,
        finalize=_sanitize,
        trim_blocks=True,
        lstrip_blocks=True,
    )


def _sanitize(value: Any) -> Any:
    """Reduce text to one line without control characters; leave other values unchanged."""
    return clean(value) if isinstance(value, str) and not isinstance(value, Markup) else value


@cache
def _text(name: str) -> str:
    return (HERE / name).read_text(encoding="utf-8")
