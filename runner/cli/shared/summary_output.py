"""Prints a summary of many runs, and writes it as CSV, SVG or Markdown."""

from __future__ import annotations

import json as jsonlib
import sys
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from runner.api import output
from runner.cli.shared import console


def write_summary_files(
    found: Mapping[str, Any],
    *,
    csv: Path | None,
    plot: Path | None,
    markdown: Path | None,
    cdf: Path | None = None,
) -> None:
    """Write the summary of many runs (``found``) to each of the given files. Markdown is appended.

    If quantities are ``selected``, the CSV has one row per trial and measurement.
    """
    from runner.reports import csv_table, quantity_table, trials_table
    from runner.reports import plot as plots
    from runner.reports.plot_cdf import plot_cdf
    from runner.reports.quantities import select

    quantities = found.get("selected", ())
    metrics = select(found["groups"], quantities, each=True)
    if cdf is not None:
        output.write(cdf, plot_cdf(found, quantities=quantities))
    if plot is not None:
        output.write(plot, plots.plot(found, quantities=quantities))
    if csv is not None and quantities:
        table = quantity_table.trial_table(found["trials"], metrics, as_written=True)
        output.write(csv, csv_table.csv_text(*table))
    elif csv is not None:
        output.write(csv, csv_table.render_csv(found))
    if markdown is not None:
        output.append(markdown, trials_table.markdown(found, quantities=quantities))


def print_summary(found: Mapping[str, Any], *, json: bool, color: bool) -> None:
    """Print a summary of runs (``found``) to stdout."""
    from runner.reports import trials_table

    if json:
        console.out(jsonlib.dumps(found, indent=2, ensure_ascii=False))
        return
    width, _ = console.size()
    paint = console.paint(sys.stdout, wanted=color)
    quantities = found.get("selected", ())
    console.out(trials_table.render_text(found, width=width, paint=paint, quantities=quantities), end="")
