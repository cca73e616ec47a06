"""What a run's standard checks passed without showing it. A held verdict says so, instead of claiming it.

``verdict.json`` gives each entry of ``not_checked`` one of these causes:

- ``unobserved``: The check lacks its fact, workload or quorum. Add that to the network file.
- ``idle``: The chain stood still, and no preset says that it may. Add a workload, or waive ``progress``.
- ``permanent_fault``: A fault lasts to the end, so at most a healthy quorum had to recover. Give the step a
  ``for``.
- ``impaired``: The network was out of service for longer than the failover limit, but only while clock,
  resource or disk faults, or links that are not [ordinary](#ordinary-links), affected every quorum. If it
  must work under that fault, expect ``progress`` or ``serves`` in ``during``. Otherwise waive ``available``
  for the step, so that a gate can launch.
- ``suspected``: The nodes [may have lost final blocks](#nodes-that-report-no-final-block). A gate does not
  launch, even if a repeat holds. Add a query by ``$height`` for ``finalized``.
- ``open_outage``: A fault ended while its quorum was out of service, before the failover limit. Give the step
  ``for: 1.5 failovers``.
- ``unexamined``: The faults never put the check to the test; for example, none left a quorum. A gate lists
  this only if it applies to every trial. Add a step that does.
- ``unused``: No check uses a fact of your own queries. Make it a [health fact](../roles.md#health), or add an
  expectation. A fact that ``without`` drops from a preset has this cause too.
- ``never_stopped``: A version ran, and no graceful stop of it was seen to end. Add a ``restart`` with
  ``signal: term``.
- ``byzantine``: These nodes were [Byzantine](../byzantine.md), or the others held no quorum.
- ``left_out``: A check passed, but without a part, such as [old final blocks](#old-final-blocks). The reason
  names the part.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from itertools import pairwise
from math import inf

from faults.node_references import IDENTITY_FACTS
from runner.evidence.findings.finding import Answer
from runner.evidence.findings.share import names
from runner.evidence.findings.spans import Spans
from runner.evidence.observed.fact_history import FactHistory
from runner.evidence.observed.visibility import RESOLUTION_S
from runner.judge.signals.expressions import required_facts
from runner.judge.signals.sample_results import SampleResult
from runner.judge.windows.window import Window
from runner.observers.fact_parameters import facts_in
from runner.observers.peer_lists import is_peer_fact
from runner.records.checks import STANDARD
from runner.records.standard_checks import NotChecked
from runner.scenario.checks.standard_checks import StandardChecks
from runner.scenario.checks.waivers import conditions
from runner.scenario.model import Expectation, Scenario
from runner.scenario.observers.observe import facts_of, lacks_verification
from runner.scenario.standard.conditions import queries_by_group
from runner.scenario.standard.voting_power import power_facts
from runner.state.index import JournalIndex


def of_passes(
    windows: Iterable[Window], index: JournalIndex, untriggered: Collection[str]
) -> Iterator[tuple[str, NotChecked]]:
    """Yield each omission with its result's name. One that names the check itself replaces the pass."""
    by_check: dict[str, list[Window]] = {}
    for window in (one for one in windows if one.expectation.standard and one.phase == "always"):
        by_check.setdefault(conditions(window.expectation)[0].predicate.name, []).append(window)
    for check, own in by_check.items():
        samples = [one for window in own for one in window.joint_track.sample_results]
        omissions = Counter(one for window in own for one in window.omissions)
        # A waiver splits the window, and a test in any part is enough.
        found = [one for one, count in omissions.items() if one.cause != "unexamined" or count == len(own)]
        if check == "available":
            found += filter(None, [_of_availability(samples, index, untriggered, own[0].units)])
        elif check == "proposes":
            found += filter(None, [_of_proposals(samples)])
        yield from ((STANDARD[check].result, one) for one in found)


def _of_availability(
    samples: Sequence[SampleResult],
    index: JournalIndex,
    untriggered: Collection[str],
    units: Mapping[str, float],
) -> NotChecked | None:
    passes = [one.finding for one in samples if one.answer is Answer.HELD]
    if excused := [one for one in passes if one.outages]:
        return NotChecked("available", max(excused, key=lambda one: one.outages.total).reason, "impaired")
    heals = Spans(
        (one.end, one.end) for one in index.occurrences.values() if one.end and not one.only_restarts
    )
    outages = []
    for one, following in pairwise([*passes, None]):
        if one and (outage := one.failing_period) and not (following and following.failing_period):
            resumed = following.confirmed if following else None
            # A heal may end the outage although another fault goes on.
            if resumed is None or heals.overlapping(outage[0] + RESOLUTION_S, resumed):
                outages.append(outage)
    if outages:
        start, end = max(outages, key=lambda outage: outage[1] - outage[0])
        fault = max(
            (one for one in index.occurrences.values() if one.start <= start + RESOLUTION_S),
            key=lambda one: one.start,
        )
        is_long = (fault.end or inf) - fault.start + RESOLUTION_S >= 1.5 * units.get("failover", inf)
        reason = (
            f"not shown, because the quorum did no work in the last {end - start:.0f} s of '{fault.name}'; "
        )
        reason += "lengthen that step" if is_long else "give that step 'for: 1.5 failovers'"
        return NotChecked("available", reason, "open_outage")
    # The agents apply and remove a fault slightly later than planned.
    controls = Spans((one.start, one.end or inf) for one in index.occurrences.values() if one.is_control)
    undisturbed = (_times(untriggered, index) | controls).grow(RESOLUTION_S, RESOLUTION_S)
    undisturbed -= _times(index.occurrences.keys() - untriggered, index)
    if any(one.confirmed and one.confirmed not in undisturbed for one in passes):
        return None
    return NotChecked("available", "no fault left a quorum for long enough", "unexamined")


def _times(faults: Iterable[str], index: JournalIndex) -> Spans:
    return Spans(
        (one.start, one.end or inf) for name in faults for one in index.occurrences[name].disturbances
    )


def _of_proposals(samples: Sequence[SampleResult]) -> NotChecked | None:
    last = next(
        (one.finding for one in reversed(samples) if one.finding.confirmed or one.finding.distance), None
    )
    if last and last.confirmed:
        return None
    return NotChecked(
        "proposes", last.reason if last else "no proposer owed a block after a fault", "unexamined"
    )


def unfinished_starts(index: JournalIndex, memory: FactHistory) -> Iterator[NotChecked]:
    """Yield the faults under which a target restarted, and which ended before it was up.

    That is no failure, because a healthy node may serve nothing until it has found its peers.
    """
    for fault in index.occurrences.values():
        end = fault.end or inf
        if fault.starts_processes or end > index.closed:
            continue
        if late := [node for node in fault.targets if memory.started_up(node, fault.start, end) > end]:
            reason = f"{names(late, 3)} restarted under '{fault.name}', and did not come up while it lasted"
            yield NotChecked("start-up", reason, "left_out")


def of_control_targets(
    written: Iterable[Expectation], judged: Collection[Expectation]
) -> Iterator[NotChecked]:
    """Yield the ``written`` expectations that were not ``judged`` in full."""
    for expectation in (one for one in written if one not in judged):
        yield NotChecked(expectation.name, "a control has no targets to check", "left_out")


def unused_facts(scenario: Scenario, checks: StandardChecks) -> Iterator[NotChecked]:
    """Yield the facts of the file's own queries that no check reads, directly or through another fact.

    Also yield the facts that a group drops from a preset, unless it defines them again.
    """
    by_group = queries_by_group(scenario.network).values()
    queries = [query for own in by_group for query in own]
    used = {
        *required_facts(scenario),
        *IDENTITY_FACTS,
        "version",
        "clock_error",
        *power_facts(scenario).values(),
    }
    used |= {one.fact for one in checks.not_checked} | {one.fact for one in checks.waivers}
    for query in queries:
        used.update(facts_in([query.http, query.prometheus, query.sent, query.params, query.command]))
        used.update(re.findall(r"\w+", str([*query.facts.values()])) if query.is_derived else ())
    for fact in sorted(facts_of(query for query in queries if not (query.preset or query.use)) - used):
        yield NotChecked("facts", "add an 'expect' if it matters", "unused", fact)
    dropped = {
        (fact, query.preset)
        for own in by_group
        for query in own
        for fact in set(query.dropped) - facts_of(own)
        if not is_peer_fact(fact)
    }
    for fact, preset in sorted(dropped):
        yield NotChecked("facts", f"dropped from the preset '{preset}' by 'without'", "unused", fact)


def verification(scenario: Scenario) -> Iterator[NotChecked]:
    """Say that Spacemesh's API does not show which layers are verified."""
    is_claimed = scenario.standard or "verified" in required_facts(scenario)
    lacking = next(filter(lacks_verification, queries_by_group(scenario.network).values()), None)
    if is_claimed and lacking:
        alias = "'verified' is only another name for 'head'; " if "verified" in facts_of(lacking) else ""
        yield NotChecked(
            "verification", f"{alias}add the preset 'spacemesh-metrics' to 'observe'", fact="verified"
        )
