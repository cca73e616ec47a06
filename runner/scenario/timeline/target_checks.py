"""Static checks of target selection: empty sets, too few nodes, nodes on no side or on two.

Each fault's own selection runs on the declared nodes with a fixed seed. Problems that depend on the random
choice are left to the planner.
"""

from __future__ import annotations

import random
from collections.abc import Mapping, Sequence
from typing import Any

from faults.fault import ChoiceError, NodeInfo, Pool, Undecided
from faults.fields import Duration
from faults.select import impossible_pick
from runner.networks.base import describe_nodes
from runner.scenario.document.name_resolution import Names
from runner.scenario.document.parse_context import Context
from runner.scenario.model import Network, Step
from runner.scenario.networks.network import ParsedNetwork, members
from runner.scenario.problems import Loc
from runner.scenario.timeline.steps import ParsedStep
from runner.scenario.timeline.twin_steps import report_unknown_spares


def check_choices(
    parsed_steps: Sequence[ParsedStep], network: ParsedNetwork, names: Names, context: Context
) -> None:
    """Run each fault's target selection on the declared nodes and report failures.

    Steps that select another step's targets are skipped.
    """
    # Selection needs all nodes to be known, and all groups to be valid.
    if not network.complete or any(group.validated is None for group in network.groups):
        return
    nodes = node_infos(network)
    dependent_steps = {
        mention.step
        for mention in context.mentions
        if mention.kind == "target" and _refers_to_step(mention.value, names)
    }
    absent = _never_started(parsed_steps, network)
    byzantine_groups = {one.name for one in network.groups if one.validated and one.validated.byzantine}
    # Steps with the same fault and duration have the same result, so each is tried once.
    error_cache: dict[tuple[str, str, float | None], str | None] = {}
    for parsed in parsed_steps:
        if parsed.step is None or parsed.index in dependent_steps:
            continue
        duration_s = _duration_s(parsed.step, names)
        key = (parsed.kind, repr(parsed.step.fault), duration_s)
        if key not in error_cache:
            pool = Pool(
                nodes=nodes,
                rng=random.Random(0),
                quorum=network.quorum,
                absent=absent,
                units=names.units,
                lasting_s=duration_s,
                byzantine=frozenset(node.name for node in nodes if node.group in byzantine_groups),
            )
            error_cache[key] = _selection_error(parsed, pool)
            if not context.plugins.is_resolved:  # a run's stored scenario must stay readable
                error_cache[key] = error_cache[key] or impossible_pick(parsed.step.fault, pool)
        message = error_cache[key]
        if message is None or report_unknown_spares(parsed, names.groups, context):
            continue
        # Do not repeat a problem that another check reports.
        loc = _error_location(parsed, is_empty=message.endswith("no node matches"))
        if not context.report.found_at(loc) and not _has_unknown_target(parsed, names, context):
            context.report.add(loc, message)


def _never_started(parsed_steps: Sequence[ParsedStep], network: ParsedNetwork) -> frozenset[str]:
    """Return the nodes that wait for a later start, unless the timeline has a step that can start them."""
    if _any_start(parsed_steps):
        return frozenset()
    return frozenset(
        member
        for group in network.groups
        if group.validated and group.validated.waits
        for member in group.members
    )


def _selection_error(parsed: ParsedStep, pool: Pool) -> str | None:
    """Return why a fault cannot select its targets; None if it can, or if only a run can tell."""
    assert parsed.step is not None
    try:
        parsed.step.fault.choose(pool)
    except ChoiceError as error:
        return str(error)
    except Undecided:
        return None
    return None


def _duration_s(step: Step, names: Names) -> float | None:
    """Return the step's duration in seconds, or None if it is unknown."""
    try:
        return step.lasting.seconds(names.units) if isinstance(step.lasting, Duration) else None
    except KeyError:
        return None


def _any_start(parsed_steps: Sequence[ParsedStep]) -> bool:
    """Return whether any step can start waiting nodes."""
    return any(parsed.kind in ("start", "churn", "twins") for parsed in parsed_steps)


def _refers_to_step(word: Any, names: Names) -> bool:
    """Return whether a node selector has the form ``STEP`` or ``STEP.…``."""
    return isinstance(word, str) and word.split(".")[0] in names.steps


def _has_unknown_target(parsed: ParsedStep, names: Names, context: Context) -> bool:
    """Return whether the step names an unknown target, which is reported separately."""
    known_names = {"nodes", *names.groups, *names.nodes}
    return any(
        mention.step == parsed.index
        and mention.kind == "target"
        and isinstance(mention.value, str)
        and mention.value not in known_names
        and "*" not in mention.value
        for mention in context.mentions
    )


def _error_location(parsed: ParsedStep, *, is_empty: bool) -> Loc:
    """Locate the key that most likely made the selection fail, falling back to the fault itself."""
    raw = parsed.raw.get(parsed.kind)
    fault_loc = (*parsed.loc, parsed.kind)
    if isinstance(raw, Mapping):
        for key in ("zone", "host", "label", "pick", "sides", "of") if is_empty else ("pick", "sides", "of"):
            if key in raw:
                return (*fault_loc, key)
    return fault_loc


def node_infos(read: ParsedNetwork) -> tuple[NodeInfo, ...]:
    """Return the nodes of the parsed network ``read`` in the form that selectors use."""
    return describe_nodes(Network(driver="", groups=members(read.groups)))
