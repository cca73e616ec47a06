"""Churn: nodes leave permanently, and new nodes join with empty disks."""

from __future__ import annotations

import math
import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field, replace
from fractions import Fraction
from typing import Annotated, Any

from pydantic import model_validator

from faults.fault import ChoiceError, Chosen, Fault, Hit, Pool, Undecided, Unit, in_order
from faults.fields import (
    CLOCK_UNITS,
    NUMBER,
    Amount,
    FieldParser,
    Targets,
    format_value,
    parse_amount,
    problem,
)
from faults.model import NetworkModel, NodeStatus, Status
from faults.quorum import threshold
from faults.select import amount_to_count, counted, describe, select

MAX_EVENTS = 10_000
"""The maximum number of leaves and joins in one step."""
EDGE = 0.1
"""The unused fraction at each end of an event's time slot, which keeps events apart."""


@dataclass(frozen=True)
class Rate:
    """A number of nodes per time unit (``10%/m``, ``2/m``), or in one wave if ``per`` is empty (``30%``)."""

    amount: Amount
    per: str = ""

    def count(self, size: int, lasting_s: float, quorum: float) -> int:
        """Return the number of leaves or joins among ``size`` nodes in ``lasting_s``, rounded half up.

        ``per`` is the rate's time unit. Without one, the amount is a single wave and the time is ignored.
        """
        if not self.per:
            return amount_to_count(self.amount, size, quorum)
        # Exact fractions keep floating-point errors from changing the rounding.
        scale_to_nodes = Fraction(size, 100) if self.amount.kind == "percent" else Fraction(1)
        nodes_per_time_unit = Fraction(str(self.amount.value)) * scale_to_nodes
        time_units = Fraction(str(lasting_s)) / Fraction(str(CLOCK_UNITS[self.per]))
        return math.floor(nodes_per_time_unit * time_units + Fraction(1, 2))

    def __str__(self) -> str:
        return f"{self.amount}/{self.per}" if self.per else str(self.amount)


PER = rf"(\d+|{NUMBER}%)/([smh])"
WAVE = rf"{NUMBER}%|minority|f|f\+1"


def parse_rate(value: Any) -> Rate:
    """Read ``10%/m``, ``2/m``, ``1/s``, or an amount for a single wave."""
    if isinstance(value, Rate):
        return value
    if isinstance(value, str) and (match := re.fullmatch(PER, value)):
        amount, time_unit = match[1], match[2]
        rate = Rate(parse_amount(int(amount) if amount.isdigit() else amount), time_unit)
    elif type(value) is int or (isinstance(value, str) and re.fullmatch(WAVE, value)):
        rate = Rate(parse_amount(value))
    else:
        raise problem(
            "rate",
            "{v} is not a rate: write 10%/m, 2/m or 1/s, or an amount for a single wave, such as 3 or 30%",
            v=format_value(value),
        )
    if rate.amount.kind in ("count", "percent") and not rate.amount.value:
        raise problem(
            "rate", "the churn rate {v} selects no nodes: use a value above 0", v=format_value(value)
        )
    return rate


RateField = Annotated[
    Rate,
    FieldParser(
        parse_rate,
        {
            "anyOf": [
                {"type": "integer", "minimum": 1},
                {"type": "string", "pattern": f"^(?:{PER}|{WAVE})$", "examples": ["10%/m", "2/m", "30%"]},
            ]
        },
    ),
]


class Churn(Fault, Targets, kind="churn", short="leave", timed=True):
    """Removes nodes permanently and adds new ones, at a rate or in waves.

    A leaving node is killed. A joining node takes the name and address of the node that left first; if none
    has left, it is a target from a group with ``waits: true``. A node that is not replaced stays down until
    the end of the run, or until a later ``churn`` replaces it.

    Rates are spread over ``for``. Percentages are relative to the targets that are not waiting. The seed
    determines nodes and times, preserving the quorum where possible.
    """

    short_also = ("join",)

    leave: RateField | None = None
    """Rate at which nodes leave. An amount without a time unit leaves at the start of the step."""
    join: RateField | None = None
    """Rate at which nodes join. An amount without a time unit joins at the end of the step if ``leave`` is
    set, otherwise at its start.
    """
    wipe: bool = True
    """Whether a replacement node starts with an empty data folder."""

    @model_validator(mode="after")
    def _require_rate(self) -> Churn:
        if self.leave is None and self.join is None:
            raise ValueError("give 'leave' or 'join', or both: churn: {leave: 10%/m, join: 10%/m}")
        return self

    def choose(self, pool: Pool) -> Chosen:
        """Select the nodes that leave and join.

        ``draws`` holds each node's event times in seconds from the step's start, under ``leave`` and
        ``join``. Repeated events use ``leave 2``, ``join 2`` and so on.
        """
        # Include the absent nodes (waiting or departed), because they can join.
        selected = select(self, replace(pool, absent=frozenset()))
        # The nodes of a participant leave and join together. Its first node stands for them in the schedule.
        nodes_by_representative = {names[0]: names for names in pool.participants.split(selected)}
        representatives = list(nodes_by_representative)
        if rate := self.leave or self.join:
            representatives = counted(rate.amount, representatives, pool)
        # A node is waiting for its first start, present, or departed in an earlier step.
        left_nodes = pool.left or frozenset()
        waiting = [n for n in representatives if n in pool.absent and n not in left_nodes]
        present = [n for n in representatives if n not in pool.absent]
        # Percentages refer to the nodes that are not waiting, or to all nodes if all are waiting.
        size = (len(representatives) - len(waiting)) or len(representatives)
        leaves, joins = self._counts(size, pool)
        departed = [n for n in representatives if n in left_nodes]
        self._check_capacity(
            leaves, joins, present=len(present), free=len(departed) + len(waiting), pool=pool
        )
        builder = _ScheduleBuilder(pool, present, departed, waiting)
        builder.run(waves=self._waves(leaves, joins, pool), rates=self._rates(leaves, joins, pool))
        # Give each node the times of its representative.
        draws = {
            event: {node: at_s for name, at_s in times.items() for node in nodes_by_representative[name]}
            for event, times in builder.draws.items()
        }
        leaving_or_joining = (node for name in builder.touched() for node in nodes_by_representative[name])
        return Chosen(in_order(leaving_or_joining, pool), draws=draws)

    def _check_capacity(self, leaves: int, joins: int, present: int, free: int, pool: Pool) -> None:
        """Reject counts that exceed the available nodes. ``free`` counts departed and waiting nodes."""
        # If both have a time unit (``per``), the events interleave, and a node that joins can leave again.
        both_are_rates = self.leave is not None and self.leave.per and self.join is not None and self.join.per
        if leaves > present + (joins if both_are_rates else 0):
            raise ChoiceError(f"{describe(self)}: {leaves} nodes would leave, but only {present} are present")
        if joins > leaves + free:
            if pool.left is None:  # the departed nodes are not known yet, as during static validation
                raise Undecided("the nodes that have left by then")
            raise ChoiceError(
                f"{describe(self)}: {joins} nodes would join, but there is room for {leaves + free}: a "
                "joining node must replace a node that left, or belong to a group with 'waits: true'"
            )

    def _counts(self, size: int, pool: Pool) -> tuple[int, int]:
        """Return the total numbers of leaves and joins for ``size`` nodes.

        Raises ChoiceError if a rate per time unit (``per``) has no step duration, if a count rounds to zero,
        or if there are too many events.
        """
        leaves = self._count(self.leave, size, pool)
        joins = self._count(self.join, size, pool)
        if leaves + joins > MAX_EVENTS:
            raise ChoiceError(
                f"{describe(self)}: {leaves + joins:,} leaves and joins exceed the limit of {MAX_EVENTS:,}: "
                "lower the rate or shorten 'for'"
            )
        return leaves, joins

    def _count(self, rate: Rate | None, size: int, pool: Pool) -> int:
        """Return the number of events that a rate gives for ``size`` nodes. Raises ChoiceError."""
        if rate is None:
            return 0
        if rate.per and pool.lasting_s is None:
            raise ChoiceError(f"'{rate}' is a rate: the step needs a finite duration in 'for'")
        count = rate.count(size, pool.lasting_s or 0.0, pool.quorum)
        if not count:
            duration_text = f" in {pool.lasting_s:g}s" if rate.per else ""
            raise ChoiceError(f"{describe(self)}: {rate} of {size} nodes{duration_text} rounds to zero nodes")
        return count

    def _rates(self, leaves: int, joins: int, pool: Pool) -> tuple[int, int]:
        """Return how many of the step's ``leaves`` and ``joins`` are spread evenly over its duration.

        A field with a time unit (``per``), such as ``2/m``, spreads all its events. A field without one, such
        as ``30%``, spreads none, because its events happen at once.
        """
        spread_leaves = leaves if self.leave is not None and self.leave.per else 0
        spread_joins = joins if self.join is not None and self.join.per else 0
        return spread_leaves, spread_joins

    def _waves(self, leaves: int, joins: int, pool: Pool) -> tuple[int, int, float]:
        """Return the sizes of the initial leave wave and of the join wave, and the join wave's time.

        A wave is an amount without a time unit (``per``): its nodes all leave or join at once. The join wave
        comes at the end of the step if nodes also leave, and otherwise at its start.
        """
        join_wave_size = 0 if self.join is None or self.join.per else joins
        if join_wave_size and self.leave is not None and pool.lasting_s is None:
            raise ChoiceError(
                f"'join: {self.join}' comes at the end of the step: the step needs a finite duration in 'for'"
            )
        join_at_s = (pool.lasting_s or 0.0) if self.leave is not None else 0.0
        leave_wave_size = 0 if self.leave is None or self.leave.per else leaves
        return leave_wave_size, join_wave_size, join_at_s

    def moments(self, chosen: Chosen) -> Sequence[tuple[Unit, float, float | None]]:
        """Return the schedule as (node, from, to), in seconds from the step's start.

        A leave lasts until the node's next event, or forever (None). A join is a zero-length interval.
        ``chosen.draws`` maps event names, such as ``leave`` and ``join 2``, to each node's event time.
        """
        schedule: list[tuple[Unit, float, float | None]] = []
        for node in chosen.targets:
            # The node's events in order, each as (time, "leave" or "join").
            events = sorted(
                (at_s, event_name.split()[0])
                for event_name, times_by_node in chosen.draws.items()
                for event_node, at_s in times_by_node.items()
                if event_node == node
            )
            for i, (at_s, action) in enumerate(events):
                next_event_s = events[i + 1][0] if i + 1 < len(events) else None
                schedule.append((node, at_s, at_s if action == "join" else next_event_s))
        return schedule

    def effect(self, model: NetworkModel, hit: Hit) -> NetworkModel:
        """Mark the departed nodes as down."""
        return model.with_status(hit.targets(), NodeStatus(Status.DOWN, wipe=self.wipe))

    def event(self, chosen: Chosen) -> dict[str, Any]:
        """Build the event that starts joining nodes, unless the end of their downtime has already done so."""
        return {"do": "start", "nodes": list(chosen.targets)}

    def claims(self) -> frozenset[str]:
        """Require evidence that leaving nodes stopped and joining nodes started."""
        claims = set()
        if self.leave is not None:
            claims.add("down")
        if self.join is not None:
            claims.add("started")
        return frozenset(claims)


@dataclass
class _ScheduleBuilder:
    """A random generator of the leave and join schedule."""

    pool: Pool
    present: list[str]
    departed: list[str]
    """The departed nodes that can be replaced, earliest departure first."""
    waiting: list[str]
    draws: dict[str, dict[str, float]] = field(default_factory=dict)

    def __post_init__(self) -> None:
        """Compute the stakes that decide whether a node can leave without breaking the quorum.

        The running stake is that of the present nodes. The total stake also includes the nodes that have
        departed, but not those that have never started.
        """
        self._stake = {n.name: Fraction(str(n.stake)) for n in self.pool.nodes}
        left = self.pool.left or frozenset()  # the nodes that left in earlier steps
        participants = self.pool.participants
        departed = frozenset(participants.whole(left))  # with the other nodes of their participants
        # Count each participant once, and omit those that are still waiting for their first start.
        voters = participants.representatives(
            n for n in self._stake if n not in self.pool.absent or n in departed
        )
        self._total_stake = sum((self._stake[n] for n in voters), Fraction(0))
        self._running_stake = sum((self._stake[n] for n in voters if n not in departed), Fraction(0))

    def touched(self) -> Iterator[str]:
        """Yield the nodes that left or joined."""
        for times_by_node in self.draws.values():
            yield from times_by_node

    def run(self, waves: tuple[int, int, float], rates: tuple[int, int]) -> None:
        """Schedule the initial leave wave, the rate-based events and the join wave.

        ``waves`` is (nodes that leave at once, nodes that join at once, time of that join). ``rates`` is the
        numbers of leaves and joins to spread over the step.
        """
        leave_wave_size, join_wave_size, join_at_s = waves
        spread_leaves, spread_joins = rates
        for _ in range(leave_wave_size):
            # Prefer a node whose departure keeps the quorum.
            leaver = self._pick_safe_leaver() or self.pool.rng.choice(self.present)
            self._leave(0.0, leaver)
        # Schedule in time order, because each event changes which nodes can leave or join next.
        if not join_at_s:
            for _ in range(join_wave_size):
                self._join(0.0)
        self._spread(spread_leaves, spread_joins)
        if join_at_s:
            for _ in range(join_wave_size):
                self._join(join_at_s)

    def _spread(self, leaves: int, joins: int) -> None:
        """Spread leaves and joins over the step's duration, in random order.

        The duration is divided into equal slots with one event each. A join needs a departed node to replace,
        or a node that waits for its first start. If every possible leave would break the quorum, a join comes
        first. If no join is possible either, a node leaves anyway.
        """
        rng, count = self.pool.rng, leaves + joins
        for i in range(count):
            # A random position in slot i, avoiding the fraction ``EDGE`` at each end to keep events apart.
            position_in_slots = i + EDGE + (1 - 2 * EDGE) * rng.random()
            at = round(position_in_slots / count * (self.pool.lasting_s or 0.0), 3)
            leaver = self._pick_safe_leaver()
            can_join = joins > 0 and bool(self.departed or self.waiting)
            can_leave = leaves > 0 and bool(self.present)
            if can_leave and can_join:  # choose at random, in proportion to the remaining events
                is_leave = leaver is not None and rng.randrange(leaves + joins) < leaves
            else:
                is_leave = can_leave
            if is_leave:
                leaves -= 1
                self._leave(at, leaver or rng.choice(self.present))
            elif can_join:
                joins -= 1
                self._join(at)

    def _pick_safe_leaver(self) -> str | None:
        """Pick a node that can leave without breaking the quorum, or return None."""
        order = list(self.present)
        self.pool.rng.shuffle(order)
        quorum_stake = self._total_stake * threshold(self.pool.quorum)
        for node in order:
            stake_after_leaving = self._running_stake - self._stake[node]
            if stake_after_leaving > quorum_stake:
                return node
        return None

    def _leave(self, at: float, node: str) -> None:
        """Schedule a node's departure at ``at`` seconds, and remove its stake from the running stake."""
        self.present.remove(node)
        self.departed.append(node)
        self._running_stake -= self._stake[node]
        self._record("leave", node, at)

    def _join(self, at: float) -> None:
        """Replace the node that left first or, if none has left, start a waiting node."""
        if self.departed:
            node = self.departed.pop(0)
        else:
            node = self.waiting.pop(0)
            self._total_stake += self._stake[node]
        self.present.append(node)
        self._running_stake += self._stake[node]
        self._record("join", node, at)

    def _record(self, action: str, node: str, at: float) -> None:
        """Store the time of a node's leave or join in ``draws``.

        The key is ``leave`` for the node's first leave, ``leave 2`` for its second, and likewise for joins.
        """
        ordinal = 1 + sum(
            node in times_by_node
            for event_name, times_by_node in self.draws.items()
            if event_name.split()[0] == action
        )
        self.draws.setdefault(action if ordinal == 1 else f"{action} {ordinal}", {})[node] = at
