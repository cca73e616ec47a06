"""What the average node used before, during and after the faults."""

from __future__ import annotations

from runner.evidence.findings.spans import Spans
from runner.evidence.observed.builtin_facts import MEASURED_FACTS
from runner.state.index import JournalIndex


def cost_stats(index: JournalIndex) -> dict[str, dict[str, float]]:
    """Return the verdict's ``costs``. The nodes' first start, up to the steady state, is left out."""
    if index.zero is None or not index.costs.has_usage:
        return {}
    run = Spans([(index.zero, index.closed)])
    faults = Spans(
        (one.start, index.closed if one.end is None else one.end) for one in index.occurrences.values()
    )
    first = min((one.start for one in index.occurrences.values()), default=index.closed)
    phases = {
        "before": run.clip(index.zero, first),
        "during": faults,
        "after": run.clip(first, index.closed) - faults,
    }
    costs: dict[str, dict[str, float]] = {}
    for fact in MEASURED_FACTS:
        for phase, spans in phases.items():
            if (mean := index.costs.mean(fact, spans)) is not None:
                costs.setdefault(fact, {})[phase] = float(f"{mean:.5g}")
    return costs
