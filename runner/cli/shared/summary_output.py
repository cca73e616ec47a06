"""Prints a summary of many runs, and writes it as CSV, SVG or Markdown."""

from __future__ import annotations

import json as jsonlib
import sys
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from runner.cli import console, many


def write_summary_files(
    found: Mapping[str, Any], *, csv: Path | None, plot: Path | None, markdown: Path | None
) -> None:
    """Write the requested reports."""
    from runner.reports import plot as plots
    from runner.reports import spread_sheet, trials

    if csv is not None:
        many.write(csv, spread_sheet.table(found))
    if plot is not None:
        many.write(plot, plots.plot(found))
    if markdown is not None:
        many.append(markdown, trials.markdown(found))


def print_summary(found: Mapping[str, Any], *, json: bool, color: bool) -> None:
    """Print the summary to stdout."""
    from runner.reports import trials

    if json:
        console.out(jsonlib.dumps(found, indent=2, ensure_ascii=False))
        return
    width, _ = console.size()
    console.out(trials.screen(found, width=width, paint=console.paint(sys.stdout, wanted=color)), end="")
