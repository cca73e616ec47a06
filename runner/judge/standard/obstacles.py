"""What keeps a network from being judged by all standard checks, with the line that removes it."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Iterator
from dataclasses import replace

from runner.evidence.decision.view import View
from runner.evidence.finality.blocks.block_ledger import Ledger
from runner.evidence.findings.advice import LOOKUP
from runner.judge.signals.expressions import predicates
from runner.records.standard_checks import NotChecked
from runner.scenario.model import Scenario
from runner.scenario.observers.observe import points_by_height

SKIPPING_GAIN = 1.75
"""A chain that gains this much between two polls shows each node at other heights."""
FASTEST_POLL_S = 0.1
MIN_LONE_HEIGHTS = 3


def waiver_advice(switched_off: Iterable[NotChecked]) -> list[str]:
    """Describe each reason for which the steady state removed checks, with the waivers that accept it."""
    by_reason: dict[str, dict[NotChecked, None]] = {}
    for one in switched_off:
        # A node's message, in parentheses, may name another key in each trial.
        same = (text for text in by_reason if text.partition(" (")[0] == one.reason.partition(" (")[0])
        reason = next(same, one.reason)
        by_reason.setdefault(reason, {})[replace(one, reason=reason)] = None
    return [
        f"{reason} before the faults, which switched off {' and '.join(map(check_name, checks))}; "
        f"{_repair(next(iter(checks)))}; "
        f"to accept the gap, add this to the network file: {waive_line(checks)}"
        for reason, checks in by_reason.items()
    ]


def _repair(one: NotChecked) -> str:
    if one.check == "connected":
        return "nodes that peer over UDP need udp: {ports: [PORT], idle: 10s}"
    return f"'seatrial probe' shows the responses to {'its query' if one.fact else 'the workload'}"


def check_name(one: NotChecked) -> str:
    """Name a check, with its fact."""
    return f"'{one.check}'" + (one.fact and f" of {one.fact}")


def waive_line(checks: Iterable[NotChecked]) -> str:
    """Return the line of a network file that waives these checks."""
    waivers = (f"{{check: {one.check}, {one.fact and f'fact: {one.fact}, '}reason: WHY}}" for one in checks)
    return f"waive: [{', '.join(waivers)}]"


def compared_only_at_tips(scenario: Scenario) -> set[str]:
    """Return the facts that are checked for conflicts, although no query reads them by height."""
    checks = predicates(*(one.that for one in scenario.expect if one.standard))
    facts = {vars(one)["fact"] for one in checks if one.name == "no_conflict"}
    return facts - points_by_height(scenario.network)


def incomparable_facts(scenario: Scenario, view: View) -> Iterator[str]:
    """Describe the facts that rise so fast that a node is often seen at a height of its own."""
    for fact in sorted(compared_only_at_tips(scenario)):
        for memory in view.memory.by_layer.values() or (view.memory,):
            interval, ledger = memory.interval(fact), memory.ledgers.get(fact)
            poll_s = max(view.sample_s, memory.visibility.poll_interval_s(fact) or 0.0)
            if interval and ledger and poll_s >= SKIPPING_GAIN * interval.unit_s and _is_often_alone(ledger):
                can_keep_up = SKIPPING_GAIN * interval.unit_s > FASTEST_POLL_S
                last_resort = "" if can_keep_up else ", or else waive: [{check: no_conflict, reason: WHY}]"
                yield (
                    f"'{fact}' rises by {poll_s / interval.unit_s:.0f} between two polls, so the nodes "
                    f"cannot be compared; {comparison_advice(fact, can_keep_up=can_keep_up)}{last_resort}"
                )


def comparison_advice(fact: str, *, can_keep_up: bool = True) -> str:
    """Return the lines that let the nodes' blocks be compared."""
    lookup = LOOKUP.format(fact)
    if can_keep_up:
        return f"add 'every: {FASTEST_POLL_S * 1000:g}ms' to the query for '{fact}', or {lookup}"
    return lookup


def _is_often_alone(ledger: Ledger) -> bool:
    reported, alone = Counter[str](), Counter[str]()
    for height in sorted(ledger.reports)[:-1]:
        nodes = set().union(*ledger.reports[height].values())
        reported.update(nodes)
        alone.update(nodes if len(nodes) == 1 else ())
    return len(reported) > 1 and any(
        n >= max(MIN_LONE_HEIGHTS, reported[node] / 4) for node, n in alone.items()
    )
