"""Prints a summary of many runs, and writes it as CSV, SVG or Markdown."""

from __future__ import annotations

import json as jsonlib
import sys
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from runner.cli.shared import campaign_output, console


def write_summary_files(
    found: Mapping[str, Any], *, csv: Path | None, plot: Path | None, markdown: Path | None
) -> None:
    """Write the requested reports."""
    from runner.reports import csv_table, trials_table
    from runner.reports import plot as plots

    if csv is not None:
        campaign_output.write(csv, csv_table.render_csv(found))
    if plot is not None:
        campaign_output.write(plot, plots.plot(found))
    if markdown is not None:
        campaign_output.append(markdown, trials_table.markdown(found))


def print_summary(found: Mapping[str, Any], *, json: bool, color: bool) -> None:
    """Print the summary to stdout."""
    from runner.reports import trials_table

    if json:
        console.out(jsonlib.dumps(found, indent=2, ensure_ascii=False))
        return
    width, _ = console.size()
    console.out(
        trials_table.render_text(found, width=width, paint=console.paint(sys.stdout, wanted=color)), end=""
    )
