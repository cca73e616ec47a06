"""``seatrial dashboard``: prints the Grafana dashboard."""

from __future__ import annotations

import typer

from runner.cli.shared import console

EPILOG = (
    "\b\nExamples:\n"
    "  seatrial dashboard > seatrial.json     then in Grafana: Dashboards, New, Import\n"
    "  seatrial dashboard > /etc/grafana/provisioning/dashboards/seatrial.json"
)


def register(app: typer.Typer) -> None:
    """Add the command."""
    app.command(epilog=EPILOG, short_help="Print a Grafana dashboard for trial metrics.")(dashboard)


def dashboard() -> None:
    """Print a Grafana dashboard that shows the metrics from --export and annotates graphs with faults.

    Faults that started and ended between two scrapes appear in orange. To annotate your own dashboards, copy
    the 'Faults' annotation from the dashboard's settings.
    """
    from importlib.resources import files

    console.out(files("runner.exporters").joinpath("grafana.json").read_text(encoding="utf-8"), end="")
