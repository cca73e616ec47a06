"""Defects of the chain: a halt, a stuck node, a rollback and a fork."""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping, Sequence
from hashlib import sha256
from math import inf
from typing import Any

from faults.bounds import is_point
from runner.judge.planting import samples, workloads
from runner.judge.planting.defects import NO_EFFECT, UNOBSERVED, Event, Events, NotPlanted, Planted
from runner.judge.planting.samples import Entry, RecordedNode

EMPTY = "empty"
Blocks = list[Any]


def _height(value: Any) -> float | None:
    """Return the height of a point or the value of a number; None for any other value."""
    if isinstance(value, int | float):
        return None if isinstance(value, bool) else value
    return value[0] if isinstance(value, list | tuple) and is_point(value) else None


def _progress(node: RecordedNode, counters: Collection[str]) -> dict[str, Any]:
    """Return the facts of a node that show its progress: [height, hash] points, height and ``counters``."""
    return {
        name: value
        for name, value in node.facts.items()
        if (isinstance(value, list | tuple) or name == "height" or name in counters)
        and _height(value) is not None
    }


def _tips(events: Events, nodes: Collection[str], at: float, counters: Collection[str]) -> dict[str, Any]:
    """Return how far the nodes' chain has got at the time ``at``, as progress fact → value.

    The progress facts are the [height, hash] pairs, ``height``, and the numeric facts named in ``counters``.
    Each gets the highest of the nodes' last values before ``at``. If a fact is first reported only later, its
    first value stands in.
    """
    latest: dict[str, dict[str, Any]] = {}  # fact → node → its last value before ``at``
    first: dict[str, Any] = {}  # fact → its first value, if it had none before ``at``
    for t, node in samples.replay(events, nodes):
        if "facts" not in node.entry:  # the entry lists only the facts that changed
            continue
        if t < at:
            for fact, value in _progress(node, counters).items():
                latest.setdefault(fact, {})[node.name] = value
        elif not latest and not first:
            # No node had a progress fact before ``at``, so take the first ones after it.
            first.update(_progress(node, counters))
        elif changed_facts := node.entry["facts"]:
            # Also take the first value of a [height, hash] fact that only appears later.
            for fact in changed_facts.keys() - latest.keys() - first.keys():
                if isinstance(changed_facts[fact], list | tuple) and is_point(changed_facts[fact]):
                    first[fact] = changed_facts[fact]
    highest = {fact: max(values.values(), key=_height_or_zero) for fact, values in latest.items()}
    return first | highest


def _height_or_zero(value: Any) -> float:
    """Return the height of a point or number for sorting; 0 for any other value."""
    return _height(value) or 0.0


def _with_blocks(entry: Entry, change: Callable[[str, Blocks, str], Blocks]) -> Entry:
    """Apply ``change(fact, blocks, key)`` to the new and the confirmed blocks of an entry.

    ``entry`` is a node's entry in a sample, and ``key`` is "points" or "confirmed". Facts that are left
    without blocks are dropped.
    """
    for key in ("points", "confirmed"):
        if key not in entry:
            continue
        changed = {fact: change(fact, blocks, key) for fact, blocks in entry[key].items()}
        nonempty = {fact: blocks for fact, blocks in changed.items() if blocks}
        if nonempty:
            entry = {**entry, key: nonempty}
        else:
            entry = {name: value for name, value in entry.items() if name != key}
    return entry


def _with_audit(
    events: Events, nodes: Collection[str], at: float, change: Callable[[str, Blocks, str], Blocks]
) -> list[Event]:
    """Return the events with the blocks changed that audits from the time ``at`` on read at these nodes.

    ``change(fact, blocks, source)`` returns a node's new blocks; the source is always "audit" here.
    """
    result = list(events)
    for i, event in enumerate(events):
        if event["event"] == "audit" and event["t"] >= at:
            audits = dict(event["nodes"])
            for node in audits.keys() & nodes:
                audit = audits[node]
                blocks = change(event["fact"], audit["points"], "audit")
                if blocks != audit["points"]:
                    # Adjust the number of requested blocks (``asked``), so that dropped ones do not look like
                    # missing responses.
                    requested = audit.get("asked", 0) - len(audit["points"]) + len(blocks)
                    audits[node] = {**audit, "points": blocks, "asked": requested}
            if audits != event["nodes"]:
                result[i] = {**event, "nodes": audits}
    return result


class Ceiling:
    """The values beyond which progress facts do not rise."""

    def __init__(self, limits: dict[str, Any]) -> None:
        self.limits = limits
        self.changed: set[str] = set()
        self._ages: dict[str, tuple[float, float]] = {}

    def blocks(self, fact: str, blocks: Blocks, key: str) -> Blocks:
        """Return a fact's blocks without those above its limit.

        ``key`` is "points" for blocks that the node newly reported. With any other key, the blocks answer
        queries, so the block at the limit is added in place of the dropped ones, unless it is already there.
        """
        limit = self.limits.get(fact)
        if not isinstance(limit, list | tuple):
            return blocks
        limit_height = limit[0]  # the limit and the blocks are [height, hash]
        kept = [block for block in blocks if block[0] <= limit_height]
        were_blocks_dropped = len(kept) < len(blocks)
        if key != "points" and were_blocks_dropped and all(block[0] != limit_height for block in kept):
            kept.append(limit)
        return kept

    def apply(self, t: float, node: RecordedNode) -> tuple[Mapping[str, Any], Entry]:
        """Hold one node's progress facts at their limits in the sample at ``t``.

        Return the facts to overwrite, and the node's entry in the sample without the blocks above the limits.
        For example, with a limit of 7 on ``height``, a node at height 9 gets ``{"height": 7}``. Its
        ``block_age`` is then overwritten too, so that it keeps rising as on a halted chain.
        """
        limited = {
            fact: limit
            for fact, limit in self.limits.items()
            if _height_or_zero(node.facts.get(fact)) > _height_or_zero(limit)
        }
        self.changed.update(limited)
        age = node.facts.get("block_age")
        if isinstance(age, int | float):
            # Remember the last real block age. While the chain is held back, add the time since then.
            if not limited or node.name not in self._ages:
                self._ages[node.name] = t, age
            else:
                since, age_then = self._ages[node.name]
                limited["block_age"] = round(age_then + t - since, 3)
        return limited, _with_blocks(node.entry, self.blocks)


def stop(
    events: Events,
    nodes: Collection[str],
    at: float,
    counters: Collection[str],
    layers: Sequence[Collection[str]] = (),
) -> Planted | NotPlanted:
    """Edit a journal so that the chain appears to halt at the time ``at``.

    From then on, no node passes the highest block that the nodes had reached. The samples, the final audit
    and the workloads are all changed to match. ``counters`` names further numeric facts that rise with the
    chain. ``layers`` lists the nodes of each chain layer, such as an L1 and an L2.
    """
    # Heights of different layers are unrelated, so only nodes in the same layers share a ceiling.
    nodes_by_layers: dict[tuple[bool, ...], list[str]] = {}
    for node in nodes:
        layer_membership = tuple(node in layer for layer in layers)
        nodes_by_layers.setdefault(layer_membership, []).append(node)
    planted_events = events
    ceilings: dict[str, Ceiling] = {}  # node → the values beyond which its progress facts must not rise
    for members in nodes_by_layers.values():
        ceiling = Ceiling(_tips(events, members, at, counters))
        ceilings |= dict.fromkeys(members, ceiling)
        planted_events = _with_audit(planted_events, members, at, ceiling.blocks)
    planted_events = samples.rewrite(
        planted_events,
        nodes,
        lambda t, node: ceilings[node.name].apply(t, node) if t >= at else ({}, node.entry),
    )
    planted_events = workloads.stall(planted_events, nodes, at)
    began = samples.first_change(events, planted_events)
    if began is None:
        # No event changed. The halt is unobserved if the run recorded neither progress nor a workload.
        has_progress_facts = any(ceiling.limits for ceiling in ceilings.values())
        return NO_EFFECT if has_progress_facts or workloads.declared(events) else UNOBSERVED
    changed_facts = frozenset(fact for ceiling in ceilings.values() for fact in ceiling.changed)
    return Planted(planted_events, began, changed_facts)


def pause(
    events: Events, nodes: Collection[str], at: float, until: float, facts: Collection[str]
) -> Planted | NotPlanted:
    """Edit a journal so that the nodes' ``facts`` do not rise in ``[at, until)``, and then catch up."""
    tips = _tips([event for event in events if event["t"] < until], nodes, at, facts)
    ceiling = Ceiling({fact: tip for fact, tip in tips.items() if fact in facts})
    changed = samples.rewrite(
        events, nodes, lambda t, node: ceiling.apply(t, node) if t >= at else ({}, node.entry), until
    )
    return samples.planted(events, changed)


class Rollback:
    """Takes each progress fact of one node back to an earlier value, at the fact's next poll."""

    def __init__(
        self, at: float, counters: Collection[str], only: Collection[str], *, is_permanent: bool
    ) -> None:
        """Prepare a rollback at the time ``at``, which lasts for one poll unless ``is_permanent``.

        ``counters`` names the numeric facts, besides ``height``, that rise with the chain. ``only`` limits
        the rollback to some facts, unless it is empty.
        """
        self.ceiling, self._only = Ceiling({}), only
        self.began: float | None = None
        """The time of the first sample that was rolled back."""
        self.is_observed = False
        """Whether the node has reported any progress fact."""
        self._at, self._counters, self._is_permanent = at, counters, is_permanent
        self._reported: dict[str, list[Any]] = {}
        """Fact → its values so far, without consecutive repeats."""
        self._previous: dict[str, Any] = {}
        """The progress facts in the previous sample."""
        self._rolled_back_facts: set[str] = set()

    def apply(self, t: float, node: RecordedNode) -> tuple[Mapping[str, Any], Entry]:
        """Rewrite the node's part of the sample at ``t``, so that its progress facts appear to fall back.

        Each fact falls at its first poll from the rollback's time on: it gets a cap in ``ceiling.limits``. A
        temporary rollback lifts the cap at the next poll. A permanent one keeps it, and also removes the
        higher blocks from the node's entry. Return the facts to overwrite, and that entry.
        """
        # Roll back only facts that the node also reported in the previous sample: its first value after an
        # outage may be lower anyway, because its disk may have been wiped.
        previous_facts = self._previous if node.answered_before else {}
        self._previous = current_facts = _progress(node, self._counters)
        for fact, value in current_facts.items():
            self.is_observed = True
            reported = self._reported.setdefault(fact, [])
            if t >= self._at and node.was_polled(fact):
                if fact in self._rolled_back_facts:
                    if not self._is_permanent:  # the node catches up by this poll
                        self.ceiling.limits.pop(fact, None)
                elif fact in previous_facts and (fact in self._only or not self._only):
                    self._roll_back_fact(t, fact, value)
            if not reported or reported[-1] != value:
                reported.append(value)
        if not self.ceiling.limits:
            return {}, node.entry
        limited, entry = self.ceiling.apply(t, node)
        return limited, (entry if self._is_permanent else node.entry)

    def _roll_back_fact(self, t: float, fact: str, value: Any) -> None:
        """Cap a fact below its current ``value``, from the sample at ``t`` on, if there is a lower value."""
        lower = _rollback_value(self._reported[fact], value)
        if lower is not None:
            self.ceiling.limits[fact] = lower
            self.began = self.began or t
            self._rolled_back_facts.add(fact)


def _rollback_value(reported: list[Any], current: Any) -> Any | None:
    """Choose the value to which a progress fact falls back, or None if there is no lower one.

    ``reported`` has the fact's earlier values in order. The result must be below both the last of them and
    ``current``, so that it shows as a decrease. For example, after 5, 6 and 7 and with ``current`` 8, it is
    6. If no earlier value is low enough, a number is made up. A block cannot be made up, as it needs a hash.
    """
    upper_bound = min(_height_or_zero(reported[-1]), _height_or_zero(current)) if reported else 0
    earlier = [value for value in reported if _height_or_zero(value) < upper_bound]
    if earlier:
        return earlier[-1]
    if upper_bound >= 1 and not isinstance(current, list | tuple):
        return upper_bound - 1
    return None


def roll_back(
    events: Events,
    node: str,
    at: float,
    counters: Collection[str],
    *,
    is_permanent: bool,
    only: Collection[str] = (),
) -> Planted | NotPlanted:
    """Take a node back to an earlier block. It stays there, or catches up by its next poll."""
    rollback = Rollback(at, counters, only, is_permanent=is_permanent)
    planted_events = samples.rewrite(events, [node], rollback.apply)
    if rollback.began is None:
        return NO_EFFECT if rollback.is_observed else UNOBSERVED
    if is_permanent:
        planted_events = workloads.stall(
            _with_audit(planted_events, [node], at, rollback.ceiling.blocks), [node], at
        )
    return Planted(planted_events, rollback.began, frozenset(rollback.ceiling.changed))


def fork(
    events: Events,
    node: str,
    at: float,
    until: float = inf,
    facts: Collection[str] | None = None,
    *,
    one_block: bool = False,
) -> Planted | NotPlanted:
    """Edit a journal so that the new blocks that a node reports in ``[at, until)`` have other hashes.

    ``facts`` limits the fork to some facts, and ``one_block`` to the first new block of each. A real conflict
    extends to the block's descendants, so that is the first height that another node reported too, if any.
    """
    tips = _tips(events, [node], at, counters=())
    tip_heights = {f: tip[0] for f, tip in tips.items() if is_point(tip) and (facts is None or f in facts)}
    only_heights: dict[str, float] = {}
    if one_block:
        only_heights = _first_shared_heights(events, node, at, tip_heights)
    forked_facts: set[str] = set()

    def fork_blocks(fact: str, old: Blocks, _key: str = "") -> Blocks:
        """Return the blocks with other hashes above the fact's tip; the same list if none changes."""
        if fact not in tip_heights:
            return old
        new = [
            [height, _other_hash(node, digest)]
            if height > tip_heights[fact]
            and digest != EMPTY
            and (not one_block or only_heights.setdefault(fact, height) == height)
            else [height, digest]
            for height, digest in old
        ]
        if all(old_block[1] == new_block[1] for old_block, new_block in zip(old, new, strict=True)):
            return old
        forked_facts.add(fact)
        return new

    def edit(t: float, state: RecordedNode) -> tuple[Mapping[str, Any], Entry]:
        """Return the node's forked tips in one sample, and its entry with the forked blocks."""
        if t < at:
            return {}, state.entry
        forked_tips = {}
        for fact in tip_heights:
            tip: Any = state.facts.get(fact)
            if not is_point(tip):
                continue
            [forked_tip] = fork_blocks(fact, [tip])
            if forked_tip is not tip:
                forked_tips[fact] = forked_tip
        return forked_tips, _with_blocks(state.entry, fork_blocks)

    with_forked_samples = samples.rewrite(events, [node], edit, until)
    planted_events = _with_audit(with_forked_samples, [node] if until == inf else [], at, fork_blocks)
    began = samples.first_change(events, planted_events)
    if began is None:
        return NO_EFFECT if tip_heights else UNOBSERVED
    return Planted(planted_events, began, frozenset(forked_facts))


def _first_shared_heights(
    events: Events, node: str, at: float, tips: Mapping[str, float]
) -> dict[str, float]:
    """Return fact → the lowest height above ``tips`` that ``node``, from ``at`` on, and another reported."""
    own: set[tuple[str, float]] = set()
    others: set[tuple[str, float]] = set()
    for event in (event for event in events if event["event"] == "sample"):
        for name, entry in event["nodes"].items():
            for fact, tip in tips.items():
                blocks: list[Any] = [
                    (entry.get("facts") or {}).get(fact),
                    *(entry.get("points") or {}).get(fact, ()),
                ]
                heights = {(fact, b[0]) for b in blocks if is_point(b) and b[0] > tip and b[1] != EMPTY}
                if name != node or event["t"] >= at:
                    (own if name == node else others).update(heights)
        if len({fact for fact, _ in own & others}) == len(tips):
            break
    return dict(sorted(own & others, reverse=True))


def _other_hash(node: str, digest: Any) -> str:
    return sha256(f"{node} {digest}".encode()).hexdigest()[: max(8, len(str(digest)))]
