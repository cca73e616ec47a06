"""Predicates on block proposals, for chains that are scheduled in time slots.

Slots count as missed only up to a node's last poll. If heights count blocks, a slot is empty once the heights
fall 0.75 slots further behind the clock, and the next block confirms it. A window that closes before the
confirmation is unknown if that slot would exceed the limit.
"""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from functools import cache
from itertools import accumulate
from math import floor, inf, isclose
from statistics import median_low
from typing import TYPE_CHECKING, Annotated, Any, ClassVar

from pydantic import BeforeValidator, Field, WithJsonSchema

from faults.fields import NUMBER, DurationField, format_value, problem
from runner.evidence.decision import duties, observations
from runner.evidence.decision.time_alignment import polled_at
from runner.evidence.findings.evidence import Evidence, Gap, Needs, NodeEvidence, Observed
from runner.evidence.observed.fact_history import FactHistory
from runner.evidence.observed.layers import SLOT
from runner.evidence.observed.visibility import resolution_s
from runner.predicates.chain.slot_chain import HEAD, LATE, PARENT, PROPOSER, Period, SlotChains
from runner.predicates.node_predicate import NodePredicate

if TYPE_CHECKING:
    from runner.evidence.decision.view import View

VALIDATORS = "validators"
NO_SLOT = Gap("the length of a slot is not known", "declare it in the network: 'units: {slot: 12s}'")
NO_COUNT = Gap(f"no node reported {VALIDATORS}", "add the preset 'beacon-validators' to 'observe'")
MAPPING_REMEDY = "list the number of each participant's validators in 'validators'"
POLL_REMEDY = (
    f"poll {HEAD} and {PARENT} in one query, at least twice per slot ('every' in 'observe'), "
    "and declare 'units: {head: slot}' if heights are slots"
)
ASSUMED_RANGES = (
    "without 'validators', the validators are assumed to be divided by stake, in the participants' order"
)
LAST_SLOTS = "heights do not count slots, so a miss in the last two slots of the window may not show"


def _slot_limit(value: Any) -> Any:
    """Validate a limit on missed slots: a number, or a percentage below 100%."""
    if type(value) is int and value >= 0:
        return value
    if isinstance(value, str) and re.fullmatch(rf"{NUMBER}%", value) and float(value[:-1]) < 100:
        return value
    raise problem(
        "limit",
        "{v} is not a valid limit: expected a number of slots (2) or a percentage below 100% (25%)",
        v=format_value(value),
    )


SlotLimit = Annotated[
    int | str,
    BeforeValidator(_slot_limit),
    WithJsonSchema(
        {
            "anyOf": [
                {"type": "integer", "minimum": 0},
                {"type": "string", "pattern": f"^{NUMBER}%$", "examples": ["25%"]},
            ]
        }
    ),
]


class SlotPredicate(NodePredicate):
    """A predicate on the chains of beacon nodes. Other clients of a participant stand for its beacon node."""

    def declared_facts(self) -> tuple[str, ...]:
        """Return the facts that link a head to its chain."""
        return HEAD, PARENT

    def judged(self, view: View) -> tuple[str, ...]:
        """Return the running beacon nodes of the targets."""
        return tuple(filter(view.is_running, view.memory.layers.responsible(view.targets(self), PARENT)))


def _chains(view: View, nodes: Sequence[str], *, attributed: bool = False) -> dict[str, SlotChains]:
    """Return the chains of each node's layer."""
    history_by_node = {node: view.of_layer(node).memory for node in nodes}
    chains_by_history = {
        history: SlotChains(history, attributed=attributed) for history in set(history_by_node.values())
    }
    return {node: chains_by_history[history] for node, history in history_by_node.items()}


def _allowed_misses(limit: int | str, slots: int) -> int:
    """Return how many of ``slots`` slots may be missed. ``limit`` is a count or a percentage."""
    if isinstance(limit, int):
        return limit
    percent = float(limit[:-1])
    return floor(slots * percent / 100 + 1e-9)  # a rounding error must not cost a slot


@dataclass
class _Lapse:
    """When a node last missed a slot too many in an ``after`` window.

    A missed slot stays in the sliding period long after the chain has recovered. So the node fails only when
    such a slot is noticed, which a reorg can delay.
    """

    missed: int = 0
    missed_at: float = -inf
    noticed_at: float = -inf
    began_at: float = -inf
    """When the last lapse was noticed that followed a whole period without one."""

    def update(self, period: Period, slots: int, allowed: int, now: float, slot_s: float) -> None:
        is_new = period.missed > self.missed or period.last_missed_at > self.missed_at + LATE * slot_s
        if period.missed > allowed and (is_new or period.is_halted):
            if period.slots == slots and now - self.noticed_at >= slots * slot_s:
                self.began_at = now
            self.noticed_at = now
        self.missed, self.missed_at = period.missed, max(self.missed_at, period.last_missed_at)


class MissedSlots(SlotPredicate, name="missed_slots"):
    """Checks block production: at most ``at_most`` slots of the last ``over`` lack a block on each target's
    chain.

    Only slots inside the window count, so a ``during`` window must be longer than ``over``. A block that was
    reorganized away counts as missed. This needs the facts ``head`` and ``parent``, and the unit ``slot``.

    Slots that have passed since a target's latest block count as missed too. If no node reported a slot's
    block as its head, that slot may or may not have been missed, which can make the result unknown; poll at
    least twice per slot to avoid this. If heights count blocks, the times of the blocks show the empty slots.
    Only the next block tells an empty slot from a late block, so a miss in a window's last two slots may make
    the result unknown, or go unnoticed. The verdict has a caveat.

    In ``after``, the recovery begins when the last slot that exceeded the limit has passed, and must last for
    a whole period. Exceeding the limit again always counts as a relapse, however brief it is.
    """

    exempts_layers = True
    reviews_window = True
    at_most: SlotLimit
    """Number or percentage of the slots that may be missed."""
    over: DurationField
    """Length of the sliding period, such as ``2 epochs``."""

    def needs(self) -> Needs:
        """Return the observations needed: the present head and its parent."""
        return Needs((PARENT, HEAD))

    def lookback_s(self, memory: FactHistory, units: Mapping[str, float]) -> float:
        """Return the length of the sliding period (``over``) in seconds."""
        return self.over.seconds(units)

    def why_undecidable(self, units: Mapping[str, float], window_s: float, proposers: int | None) -> str:
        """Return why the window is too short for ``over``, or an empty string if it is long enough."""
        if window_s > (over_s := self.over.seconds(units)):
            return ""
        return f"'over' is {over_s:g} s, but the window lasts only about {window_s:g} s"

    def examine(self, view: View) -> Evidence:
        """Check that no target's chain has too many empty slots in the sliding period ``over``."""
        if not (slot_s := view.units.get(SLOT)):
            return Evidence(gaps=(NO_SLOT,))
        slots = max(1, round(self.over.seconds(view.units) / slot_s))
        allowed = _allowed_misses(self.at_most, slots)
        now = view.now.t
        # A steady-state check or a trigger looks back over the whole period, with a margin of 3 slots. In
        # any other window, only the slots inside the window count.
        looks_back = view.phase in ("before", "trigger")
        start = now - (slots + 3) * slot_s if looks_back else view.span_start
        nodes: dict[str, NodeEvidence] = {}
        max_missed = 0
        is_unconfirmed = False
        awaits_recovery = view.phase == "after" and not view.negated
        for node, chains in _chains(view, self.judged(view)).items():
            period = chains.period(node, start, now, slot_s, limit=slots)
            if period is None or view.fact(node, PARENT) is None:
                nodes[node] = view.lacks(node, PARENT)
                continue
            nodes[node] = self._outcome(period, slots, allowed)
            max_missed = max(max_missed, period.missed)
            is_open = period.missed <= allowed < period.missed + period.suspected
            if awaits_recovery:
                lapse = view.memory.slot_lapses.setdefault((allowed, slots, start, node), _Lapse())
                lapse.update(period, slots, allowed, now, slot_s)
                since_lapse = chains.period(node, max(start, lapse.noticed_at), now, slot_s, limit=slots)
                assert since_lapse is not None
                nodes[node] = self._recovery_outcome(view, lapse, period, since_lapse, allowed) or nodes[node]
                is_open |= nodes[node][0] is Observed.MISMATCH  # noticed too late to count as a relapse
            if view.window_has_closed and is_open:
                is_unconfirmed = True
                nodes[node] = Observed.GAP, "may have missed a slot just before the window closed"
        return Evidence(
            summary=f"{max_missed} of the last {slots} slots were missed",
            nodes=nodes,
            share=self.share,
            remedy=POLL_REMEDY,
            overall=is_unconfirmed,
            caveats=(LAST_SLOTS,) if nodes and view.memory.layers.unit(HEAD, nodes) != SLOT else (),
            distance=float(max(0, max_missed - allowed)),
            unit="slots",
            confirmed=now - (slots + 1) * slot_s if awaits_recovery else None,
            # The period leaves out the present slot, and may begin part-way through another.
            measured_from=max(start, now - (slots + 2) * slot_s),
        )

    def _recovery_outcome(
        self, view: View, lapse: _Lapse, period: Period, since_lapse: Period, allowed: int
    ) -> NodeEvidence | None:
        """Classify a node by the slots since its last lapse; None if unobserved slots leave that open."""
        # A relapse must outlast the resolution to count. With a share, the nodes' failures must also overlap.
        failing_from = lapse.began_at if self.share == "all" else lapse.noticed_at
        shown_until = max(lapse.noticed_at, failing_from + resolution_s(view.sample_s) + 2 * view.sample_s)
        if view.now.t <= shown_until:
            text = f"has no block in {max(period.missed, allowed + 1)} of the last {period.slots} slots"
            return Observed.MISMATCH, f"{text}, at most {self.at_most} in {self.over} wanted"
        if since_lapse.unknown and period.missed + period.unknown > allowed:
            text = f"has {since_lapse.unknown} slots that were not observed"
            return (Observed.GAP, text) if period.missed > allowed else None
        return Observed.MATCH, f"has no block in {since_lapse.missed} of the last {since_lapse.slots} slots"

    @staticmethod
    def _outcome(period: Period, slots: int, allowed: int) -> NodeEvidence:
        """Classify a node by the slots that it certainly missed, and by those that were not observed."""
        text = f"has no block in {period.missed} of the last {period.slots} slots"
        if period.missed > allowed:
            return Observed.MISMATCH, f"{text}, at most {allowed} of {slots} wanted"
        if period.slots < slots:
            return Observed.PENDING, f"has passed only {period.slots} of {slots} slots in the window"
        if period.missed + period.unknown > allowed:
            return Observed.GAP, f"{text}, and {period.unknown} more slots were not observed"
        return Observed.MATCH, text


class Proposed(SlotPredicate, name="proposed"):
    """Checks that the validators of each target have proposed a block since the window opened, and that most
    running beacon nodes have that block on their chain.

    Validator indices belong to the participants in consecutive ranges. The result is unknown if the ranges do
    not add up to the fact ``validators``, or if a target has no block although no slot was missed, which
    means that it has not had a turn to propose. This also needs the facts ``head``, ``parent`` and
    ``proposer``, and the unit ``slot``. In ``after``, the slots that pass before blocks resume do not count
    as turns, and the wait for a turn does not count as recovery time. A participant owes no block
    while a fault keeps one of its layers stopped.

    Seatrial checks only the total number of validators, not the order or the size of each participant's
    range. Proposers are drawn at random, so allow enough slots. With four equal participants, the probability
    that at least one has no turn in 32 slots is 1 in 2,500.
    """

    awaits_witness = True
    cumulative: ClassVar[bool] = True
    validators: Annotated[list[Annotated[int, Field(ge=0)]], Field(min_length=1)] | None = None
    """Number of validators of every participant, in order. Default: in proportion to their stake."""

    def declared_facts(self) -> tuple[str, ...]:
        """Return the facts that attribute the blocks of a chain."""
        return *super().declared_facts(), PROPOSER, VALIDATORS

    def needs(self) -> Needs:
        """Return the observations needed; a proposal that was seen needs no response from its proposer."""
        return Needs((HEAD, PROPOSER), "witness")

    def why_undecidable(self, units: Mapping[str, float], window_s: float, proposers: int | None) -> str:
        """Return a message if ``validators`` lacks one item per participant, or else an empty string.

        ``proposers`` is the number of participants, or None if it is not known.
        """
        if not self.validators or proposers in (None, len(self.validators)):
            return ""
        return f"'validators' has {len(self.validators)} items for {proposers} participants"

    def examine(self, view: View) -> Evidence:
        """Check that a validator of each target has proposed a block in the window."""
        if not view.units.get(SLOT):
            return Evidence(gaps=(NO_SLOT,))
        layers = view.memory.layers
        beacons = layers.responsible(view.roster.members, PARENT)
        ranges = self._ranges(view, beacons)  # node → the indices of its participant's validators
        if isinstance(ranges, Gap):
            return Evidence(gaps=(ranges,))
        start = view.effect(first=True)  # the window's start or, in ``during``, the fault's first effect
        unobserved = observations.unobserved(view, self.needs().facts)
        running_beacons = tuple(filter(view.is_running, beacons))
        chains = _chains(view, running_beacons, attributed=True)

        @cache
        def periods(since: float) -> dict[str, Period | None]:
            return {n: None if n in unobserved else _turns(view, own, n, since) for n, own in chains.items()}

        nodes = {}
        for node in filter(ranges.get, self.judged(view)):
            evidence = _proposal(view, ranges[node], periods(start), start)
            if (
                evidence[0] is not Observed.MATCH
                and (owed := duties.owes_proposals_from(view, node, start)) > start
            ):
                if owed == inf:
                    continue
                evidence = _proposal(view, ranges[node], periods(owed), owed)
            nodes[node] = evidence
        return Evidence(
            summary="all have proposed a block" if self.share == "all" else "a block was proposed",
            nodes=nodes,
            share=self.share,
            remedy=POLL_REMEDY,
            caveats=() if self.validators else (ASSUMED_RANGES,),
            measured_from=start,
        )

    def _ranges(self, view: View, beacons: Sequence[str]) -> Mapping[str, range] | Gap:
        """Work out which validator indices belong to each beacon node; return a gap if that is impossible.

        The participants own consecutive ranges of indices. For example, with 64 validators and two equal
        stakes, the first participant owns 0 to 31 and the second 32 to 63. All beacon nodes of a participant
        get its range.
        """
        total = _initial_validator_count(view)
        if total is None:
            return NO_COUNT
        owners = _beacons_by_participant(view, beacons)
        stakes = {node.name: node.stake for node in view.roster.nodes}
        weights = [stakes[clients[0]] for clients in owners]  # the stake of each participant
        # Each participant's number of validators is configured, or else proportional to its stake.
        sizes: Sequence[float] = self.validators or [
            total * weight / (sum(weights) or 1) for weight in weights
        ]
        if len(sizes) != len(owners):
            return Gap(f"'validators' has {len(sizes)} items for {len(owners)} participants", MAPPING_REMEDY)
        if not all(isclose(size, round(size)) for size in sizes):
            return Gap(
                f"the {total} validators cannot be divided in proportion to the stakes", MAPPING_REMEDY
            )
        boundaries = list(accumulate(map(round, sizes), initial=0))
        if boundaries[-1] != total:
            return Gap(f"'validators' adds up to {boundaries[-1]}, but the chain has {total}", MAPPING_REMEDY)
        return {
            node: range(boundaries[i], boundaries[i + 1])
            for i, clients in enumerate(owners)
            for node in clients
        }


def _initial_validator_count(view: View) -> int | None:
    """Return the median of the first validator count that each node reported; None if there is none.

    Later counts are ignored, because deposits add validators whose owners are not known.
    """
    first_reports = (series.first(0.0) for series in view.memory.series(VALIDATORS).values())
    counts = [int(count) for _time, count in filter(None, first_reports) if count]
    return median_low(counts) if counts else None


def _beacons_by_participant(view: View, beacons: Sequence[str]) -> list[tuple[str, ...]]:
    """Group the beacon nodes by participant, in the order of their numbers if they have any."""
    labels = {node.name: node.participant for node in view.roster.nodes}
    owners = view.roster.participants.split(beacons)
    if all(labels[clients[0]].isdecimal() for clients in owners):
        return sorted(owners, key=lambda clients: int(labels[clients[0]]))
    return owners


def _turns(view: View, chains: SlotChains, node: str, start: float) -> Period | None:
    """Return the window's slots on a node's chain. In ``after``, they begin when blocks resume."""
    period = chains.period(node, start, view.now.t, view.units[SLOT])
    if view.phase != "after" or period is None or not period.blocks:
        return period
    resumed = chains.period(node, period.blocks[-1].seen, view.now.t, view.units[SLOT])
    late_misses = min(period.missed, resumed.missed) if resumed else 0
    return period._replace(slots=period.slots - period.missed + late_misses, missed=late_misses)


def _proposal(view: View, indices: range, periods: Mapping[str, Period | None], start: float) -> NodeEvidence:
    """Decide whether most beacon nodes have a block by one of the validators ``indices`` since ``start``.

    ``periods`` has each beacon node's slots in the window, or None if the node was not observed.
    """
    with_block = unknown = with_missed_slot = 0
    proposed_at, without_block = inf, []
    for node, period in periods.items():
        blocks = [block for block in period.blocks if block.seen >= start] if period else []
        if own := [
            block.seen for block in blocks if block.proposer is not None and block.proposer in indices
        ]:
            with_block += 1
            proposed_at = min(proposed_at, *own)
        elif period is None or period.unknown or any(block.proposer is None for block in blocks):
            unknown += 1
        else:
            without_block.append(node)
            with_missed_slot += period.missed > 0
    validator_text = f"validators {indices[0]} to {indices[-1]}"
    half = len(periods) / 2
    if with_block > half:
        return Observed.MATCH, f"has proposed a block with {validator_text}"
    if with_block + unknown > half:
        return (
            Observed.GAP,
            f"may have proposed a block with {validator_text}, in a slot that was not observed",
        )
    if with_block:
        due = proposed_at + view.units[SLOT]
        too_early = sum(polled_at(view.memory, node, HEAD, view.now.t) < due for node in without_block)
        if with_block + unknown + too_early > half:
            return Observed.PENDING, "has proposed a block that is too recent to be on most chains"
        return (
            Observed.MISMATCH,
            f"has a block on the chain of only {with_block} of {len(periods)} beacon nodes",
        )
    # The participant can only have missed its turn on a chain that has an empty slot.
    if with_missed_slot < half:
        return Observed.PENDING, "has had no turn to propose: no slot was missed"
    return Observed.MISMATCH, f"has no block of {validator_text} on the chain since {view.at(start)}"
