"""Descriptions, counts and warnings for traffic shaping and resource limits in a plan. Pure."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import combinations

from faults.model import LinkCondition, NetworkModel
from faults.quantities import format_bit_rate, format_bytes, format_percent
from faults.select import describe
from runner.networks.baseline_links import baseline_rules
from runner.networks.regions import region_sets
from runner.plan import descriptions
from runner.plan.changes import model_at
from runner.plan.membership import healthy_model
from runner.plan.model import Plan, PlannedOccurrence, PlannedPhase

LONG_DELAY_S = 0.25
"""The delay from which the heartbeat timeout has to be extended."""
SMALL_MEMORY = 16 * 2**20
MIN_MEASURABLE_RATE = 0.0115
"""The probability below which a few hundred probe packets may all be unaffected."""
IMPAIRMENTS = {"loss": "loss", "duplicate": "duplication", "reorder": "reordering", "corrupt": "corruption"}


def format_condition(suffered: LinkCondition) -> str:
    """Format a link condition: ``delay 40ms, jitter 4ms, loss 0.1%``."""
    parts = [
        f"{name} {1000 * seconds:.9g}ms"
        for name, seconds in (("delay", suffered.delay_s), ("jitter", suffered.jitter_s))
        if seconds
    ]
    parts += [f"{name} {format_percent(value)}" for name in IMPAIRMENTS if (value := getattr(suffered, name))]
    if suffered.rate_bit_s is not None:
        parts.append(f"rate {format_bit_rate(suffered.rate_bit_s)}")
    return ", ".join(parts) or "no shaping"


def describe_baseline_links(plan: Plan) -> Iterator[str]:
    """Describe each item of the network's ``links`` in one line.

    An item either gives a condition ``between`` sets of nodes, or names a set of regions in ``use``.
    """
    for item in plan.scenario.network.links:
        rules = baseline_rules([item], plan.nodes)
        if item.use is not None:
            yield _describe_region_delays(plan, item.use)
            continue
        assert item.between is not None
        sides = " and ".join(describe(side) for side in item.between)
        links = {
            (source, target)
            for rule in rules
            for source in rule.sources
            for target in rule.targets
            if source != target
        }
        yield f"between {sides}: {format_condition(item.condition())} one way ({len(links)} links)"


def _describe_region_delays(plan: Plan, region_set: str) -> str:
    """List the one-way delay that a named set of regions gives to each pair of the nodes' zones."""
    regions = region_sets()[region_set]
    zones = list(dict.fromkeys(node.zone for node in plan.nodes))
    delays = [f"{a} – {b} {1000 * regions.one_way_s(a, b):g}ms" for a, b in combinations(zones, 2)]
    return f"regions of '{region_set}', one way: {', '.join(delays) or 'all nodes in ' + zones[0]}"


def count_degraded_links(phase: PlannedPhase, plan: Plan) -> int:
    """Count the directed links whose conditions in a phase differ from the baseline's.

    Checking every pair of nodes would be slow. Instead, the nodes are put into groups whose links have the
    same conditions, and each pair of groups is checked once. For example, a delay from a group of 3 nodes to
    a group of 4 degrades 12 links.
    """
    baseline = healthy_model(plan, phase.start_s)
    # A model's rules begin with the baseline's, so the remaining ones come from faults.
    fault_rules = phase.model.rules[len(baseline.rules) :]
    if not any(isinstance(rule.condition, LinkCondition) for rule in fault_rules):
        return 0
    blocks, conditions = phase.model.on_links(LinkCondition)
    baseline_blocks, baseline_conditions = baseline.on_links(LinkCondition)
    # The phase and the baseline each split the nodes into their own blocks. A group is the overlap of two
    # such blocks: (index of the phase's block, index of the baseline's block) → number of nodes.
    sizes = {
        (i, j): len(block & baseline_block)
        for i, block in enumerate(blocks)
        for j, baseline_block in enumerate(baseline_blocks)
        if block & baseline_block
    }
    unshaped = LinkCondition()
    degraded_count = 0
    for source, source_size in sizes.items():
        source_block, source_baseline_block = source
        for target, target_size in sizes.items():
            target_block, target_baseline_block = target
            condition = conditions.get((source_block, target_block), unshaped)
            baseline_condition = baseline_conditions.get(
                (source_baseline_block, target_baseline_block), unshaped
            )
            if condition != baseline_condition:
                # No node has a link to itself.
                links_per_node = target_size - 1 if source == target else target_size
                degraded_count += source_size * links_per_node
    return degraded_count


def shaping_warnings(plan: Plan, predicted: Sequence[PlannedPhase]) -> Iterator[str]:
    """Warn about long delays, impairments too rare to measure, and very low memory limits."""
    yield from _long_delays(plan, predicted)
    yield from _rare_impairments(plan)
    yield from _low_memory_limits(plan)


def _rare_impairments(plan: Plan) -> Iterator[str]:
    """Warn about rates of loss, duplication, reordering or corruption that are too low to verify."""
    for step in plan.scenario.timeline:
        if "shaped" not in step.fault.claims():  # the fault does not degrade links
            continue
        for field_name, text in IMPAIRMENTS.items():
            rate = getattr(step.fault, field_name, None)
            # ``base`` is the rate as a probability.
            if rate is not None and 0 < rate.base < MIN_MEASURABLE_RATE:
                caveat = "a few hundred probe packets may not be enough to verify it"
                yield f"{step.name}: a {text} rate of {rate} is very low: {caveat}"


def _low_memory_limits(plan: Plan) -> Iterator[str]:
    """Warn about memory limits that are likely to kill the node."""
    for occurrence in plan.occurrences:
        if "starved" in occurrence.fault.claims():  # the fault limits resources
            memory_by_target = occurrence.chosen.draws.get("memory", {})  # the limits, in bytes
            min_memory = min(memory_by_target.values(), default=SMALL_MEMORY)
            if min_memory < SMALL_MEMORY:
                text = f"{format_bytes(min_memory)} of memory is less than most programs need to start"
                yield f"{occurrence.name}: {text}: expect an OOM kill"


def _long_delays(plan: Plan, predicted: Sequence[PlannedPhase]) -> Iterator[str]:
    """Warn about phases with a link delay so long that the heartbeat timeout has to be extended.

    Overlapping delays add up. Each combination of responsible steps is reported once.
    """
    if _max_delay_s(plan) < LONG_DELAY_S:
        return
    reported: set[str] = set()
    for phase in predicted:
        _, conditions = phase.model.on_links(LinkCondition)
        delays = [condition.delay_s + condition.jitter_s for condition in conditions.values()]
        if max(delays, default=0.0) < LONG_DELAY_S:
            continue
        # Blame the active faults that degrade links or, if there are none, the network's ``links``.
        steps = [name for name in phase.active if "shaped" in plan.index.by_name(name)[0].fault.claims()]
        step_names = ", ".join(steps) or "links"
        if step_names not in reported:
            reported.add(step_names)
            delay = descriptions.format_time(max(delays))
            yield (
                f"{step_names}: packets, including Seatrial's heartbeats, are delayed by up to "
                f"{delay} one way, so"
                f" a partition on these links is detected up to {delay} later"
            )


def _max_delay_s(plan: Plan) -> float:
    """Return an upper bound on any link's one-way delay, in seconds.

    The bound is the slowest baseline link's delay and jitter, plus the delays of all faults, as if they all
    applied to that link at once.
    """
    baseline_model = NetworkModel(tuple(node.name for node in plan.nodes), rules=plan.baseline_links)
    _, conditions_by_block_pair = baseline_model.on_links(LinkCondition)
    baseline_conditions = conditions_by_block_pair.values()
    total_fault_delay_s = sum(occurrence.fault.added_delay_s() for occurrence in plan.occurrences)
    return (
        max((condition.delay_s + condition.jitter_s for condition in baseline_conditions), default=0.0)
        + total_fault_delay_s
    )


def all_cut(plan: Plan, occurrence: PlannedOccurrence, at: float) -> bool:
    """Return whether a link fault, such as a delay, has no effect at ``at`` because its links are all cut.

    Return False if the fault degrades no links at that time.
    """
    full_model = model_at(plan, at)
    fault_with_baseline = model_at(plan, at, among=[occurrence])
    # The baseline's rules come first in a model. Drop them, to leave only this fault's own.
    baseline_rule_count = len(healthy_model(plan, at).rules)
    fault_only = NetworkModel(
        fault_with_baseline.nodes, rules=fault_with_baseline.rules[baseline_rule_count:]
    )
    # A block is a set of nodes. The pair (i, j) stands for all links from block i to block j.
    blocks, shaped_block_pairs = fault_only.on_links(LinkCondition)
    return bool(shaped_block_pairs) and all(
        full_model.is_cut(source, target)
        for i, j in shaped_block_pairs
        for source in blocks[i]
        for target in blocks[j]
        if source != target
    )
