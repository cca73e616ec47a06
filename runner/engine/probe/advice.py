"""What would keep the standard gate from judging a network, as far as that shows without a workload."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from pathlib import Path

from runner.engine.probe.client import ProbeClient
from runner.judge.standard.obstacles import compared_only_at_tips, comparison_advice, waiver_advice
from runner.judge.standard.switched_off import switched_off
from runner.networks.program_lookup import missing_candidates
from runner.scenario.portable.traits import Traits

_PAUSE_S = 0.25


def gate_advice(client: ProbeClient, progress: Callable[[str], None]) -> Iterator[str]:
    """Watch the nodes until it is clear whether they connect, and yield the lines that the file lacks."""
    watch = client.live.watch
    versions = Traits(watch.scenario).last_versions
    yield from missing_candidates(watch.scenario.network, versions, Path(watch.scenario.folder))
    if watch.awaits_connections:
        progress("watching the nodes' connections")
    while watch.awaits_connections and watch.all_respond:
        client.pause(_PAUSE_S)
    dropped = switched_off(watch.scenario, watch.history.index)
    yield from waiver_advice(one for one in dropped if one.check == "connected")
    for fact in sorted(compared_only_at_tips(watch.scenario)):
        yield (
            f"if '{fact}' rises faster than it is polled, the nodes cannot be compared at common heights; "
            f"then {comparison_advice(fact)}"
        )
