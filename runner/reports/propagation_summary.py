"""Formats a verdict's propagation figures as a table, for the terminal and the HTML report."""

from __future__ import annotations

from runner.records.propagation import Propagation

HEADINGS = ("phase", "messages", "delivered", "to 50%", "to 90%", "to all")


def propagation_rows(found: Propagation) -> list[tuple[str, ...]]:
    """Return the headings and one row per phase of ``found``, a pattern's figures in the verdict."""
    rows: list[tuple[str, ...]] = [HEADINGS]
    decimals = _decimals(found)
    for name, phase in found["phases"].items():
        permille = 1000 * phase["deliveries"] // phase["expected_deliveries"]  # a loss never rounds to 100%
        times = (phase["reach_50_s"], phase["reach_90_s"], phase["reach_100_s"])
        cells = ("never" if seconds is None else f"{seconds:.{decimals}f} s" for seconds in times)
        rows.append((name, str(phase["messages"]), f"{permille / 10:g}%", *cells))
    return rows


def propagation_note(found: Propagation) -> str:
    """State the resolution of the figures ``found``, and the nodes that they leave out."""
    omitted = len(found["incomplete_logs"])
    note = f"median times to reach a share of the nodes, ±{found['resolution_s']:.{_decimals(found)}f} s"
    # Mention missing timestamps only if some lines have one, and the rest would not round to 0%.
    if 0 < (stamped := found.get("timestamped", 0.0)) < 0.995:
        note += f"; {1 - stamped:.0%} of the lines have no usable timestamp"
    return note + (f"; nodes left out because of incomplete logs: {omitted}" if omitted else "")


def _decimals(propagation: Propagation) -> int:
    """Return the decimal places for times in seconds: three if their resolution is finer than 10 ms."""
    return 3 if propagation["resolution_s"] < 0.01 else 2
