"""Target selection for all faults: target fields, a node pool and a seeded generator give names.

The fields filter in this order: of, zone, host, label, participant, where, but, pick. Unstarted nodes and the
targets of an overlapping step of the same kind are excluded, unless they are selected by node name or by step
name. Amounts count participants. Keywords such as ``f`` count and choose only those with stake.
"""

from __future__ import annotations

import difflib
import math
import random
from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import suppress
from fractions import Fraction
from typing import Any

from faults.bounds import Incomparable, NodeFacts, absolute, compare, is_point
from faults.fields import Amount, AnyAmount, Bound, Relative, Targets, as_list, graph_criterion
from faults.graph_targets import rank
from faults.node_pool import ChoiceError, NodeInfo, Pool, Undecided
from faults.node_references import resolve_node_reference
from faults.quorum import DEFAULT_QUORUM, exact, threshold, tolerated


def select(wanted: Targets, pool: Pool, *, avoid_busy: bool = True) -> tuple[str, ...]:
    """Return the names of the nodes that the selector ``wanted`` selects, in network order; never empty.

    Pass ``avoid_busy=False`` for sets that may overlap other steps' targets (``peers``, a side). Raises
    ChoiceError (no match, too few nodes, an unknown name) and Undecided (facts or a graph are needed).
    """
    measure, _graph = graph_criterion(wanted.by) or (None, None)
    ranks_nodes = measure not in (None, "cut_vertex")  # ``cut_vertex`` filters, so it needs no ``pick``
    if ranks_nodes and wanted.pick is None:
        raise ChoiceError(f"'by: {wanted.by}' ranks the nodes: add 'pick' to set how many to target")
    named_explicitly, candidates = _resolve_names(wanted.of or ("nodes",), pool)
    matching = _apply_filters(wanted, candidates, pool)
    nodes = _without_absent(wanted, matching, named_explicitly, pool)
    # Busy nodes are the targets of an overlapping step of the same kind.
    busy = pool.busy if avoid_busy and not isinstance(wanted.pick, AnyAmount) else frozenset()
    if wanted.pick is None:
        available = [n for n in nodes if n.name in named_explicitly or n.name not in busy]
        if not available:
            raise ChoiceError(
                f"{describe(wanted)}: an overlapping step of the same kind already targets all matching nodes"
            )
        return tuple(_take(wanted, available, count=None, pool=pool))
    return _pick(wanted, nodes, named_explicitly, busy, pool)


def impossible_pick(wanted: object, pool: Pool) -> str | None:
    """Return why a selector with ``where`` cannot pick its amount whatever the facts are, or None."""
    if not (isinstance(wanted, Targets) and wanted.where and wanted.pick) or wanted.by:
        return None
    with suppress(ChoiceError):  # the selection itself reports an unknown name
        _, candidates = _resolve_names(wanted.of or ("nodes",), pool)
        nodes = _apply_filters(wanted.model_copy(update={"where": None}), candidates, pool)
        total, noun = pool.participants.count(n.name for n in nodes), pool.participants.noun
        count = amount_to_count(wanted.pick, total, pool.quorum)
        if count > total:
            return f"{describe(wanted)}: there are only {total} {noun} to pick from"
        if not count and not isinstance(wanted.pick, AnyAmount):
            return f"{describe(wanted)}: {wanted.pick} of {total} {noun} rounds to zero {noun}"
    return None


def _apply_filters(wanted: Targets, candidates: frozenset[str], pool: Pool) -> list[NodeInfo]:
    """Return the ``candidates`` that pass all of the selector's filters, in network order.

    Raises ChoiceError if none does, and Undecided if ``where`` needs facts that have not been observed yet.
    """
    nodes = [n for n in pool.nodes if n.name in candidates and matches_metadata(n, wanted)]
    if wanted.where is not None:
        if not pool.facts:
            raise Undecided(str(wanted.where))
        nodes = filter_by_bound(wanted.where, nodes, pool)
    if wanted.but:
        _, excluded = _resolve_names(wanted.but, pool)
        nodes = [n for n in nodes if n.name not in excluded]
    if not nodes:
        raise ChoiceError(f"{describe(wanted)}: no node matches")
    return nodes


def _without_absent(
    wanted: Targets, nodes: Sequence[NodeInfo], named: frozenset[str], pool: Pool
) -> list[NodeInfo]:
    """Drop the nodes that have not started or have left, except those that the selector ``named`` explicitly.

    Raises ChoiceError if no node remains.
    """
    remaining = [n for n in nodes if n.name in named or n.name not in pool.absent]
    if not remaining:
        departed = pool.left or frozenset()
        all_left = bool(departed) and pool.absent <= departed
        reason = "have left the network permanently" if all_left else "are still waiting to be started"
        raise ChoiceError(f"{describe(wanted)}: all matching nodes {reason}")
    return remaining


def _pick(
    selector: Targets, nodes: Sequence[NodeInfo], named: frozenset[str], busy: frozenset[str], pool: Pool
) -> tuple[str, ...]:
    """Choose as many targets from ``nodes`` as ``selector.pick`` asks for. Raises ChoiceError.

    The amount counts participants, not nodes. For example, ``pick: 1`` chooses one validator together with
    its sentry, if both are in ``nodes``. The names of all chosen nodes are returned.

    ``busy`` has the nodes that an overlapping step of the same kind already targets. A participant with such
    nodes comes last, and is eligible only if the selector ``named`` them by node or step name.
    """
    assert selector.pick is not None
    participants, noun = pool.participants, pool.participants.noun
    matching = {n.name: n for n in nodes}
    # From here on, one node represents each participant. ``nodes_of`` maps it to all its matching nodes.
    nodes_of = {participants.representatives(names)[0]: names for names in participants.split(matching)}
    representatives = [matching[name] for name in counted(selector.pick, list(nodes_of), pool)]
    total = len(representatives)

    busy_nodes_of = {name: busy.intersection(names) for name, names in nodes_of.items()}
    free = [n for n in representatives if not busy_nodes_of[n.name]]
    busy_but_named = [n for n in representatives if busy_nodes_of[n.name] and busy_nodes_of[n.name] <= named]
    pool.rng.shuffle(free)
    pool.rng.shuffle(busy_but_named)
    candidates = sorted(free + busy_but_named, key=lambda n: n.name in pool.byzantine)

    if shares_f(selector.pick, candidates, pool):
        ranked = _take(selector, candidates, None, pool)
        chosen = beside_byzantine(selector.pick, [matching[name] for name in ranked], pool)
    elif isinstance(selector.pick, AnyAmount) and selector.pick.kind == "f":
        voting = participants.stake(name for name in pool.members if name not in pool.absent)
        chosen = by_stake(selector.pick, candidates, voting, pool.quorum) or [
            min(candidates, key=lambda n: n.stake).name
        ]
    elif selector.by == "stake" and selector.pick.kind != "count":
        chosen = by_stake(selector.pick, candidates, math.fsum(n.stake for n in representatives), pool.quorum)
    else:
        chosen = _pick_by_count(selector, candidates, total, pool)
    if not chosen and selector.by == "stake" and not any(n.stake for n in representatives):
        raise ChoiceError(f"{describe(selector)}: no matching node has stake: remove 'by: stake'")
    if not chosen:
        raise ChoiceError(f"{describe(selector)}: {selector.pick} of {total} {noun} rounds to zero {noun}")
    if total > 1 and len(chosen) == total and not isinstance(selector.pick, AnyAmount):
        raise ChoiceError(
            f"{describe(selector)}: 'pick' selects all {total} {noun}: omit 'pick' to target all nodes"
        )
    chosen_nodes = {node for name in chosen for node in nodes_of[name]}
    return tuple(name for name in matching if name in chosen_nodes)


def _pick_by_count(selector: Targets, candidates: Sequence[NodeInfo], total: int, pool: Pool) -> list[str]:
    """Return as many of the ``candidates`` as ``selector.pick`` amounts to, out of ``total`` participants.

    ``candidates`` has one node of each available participant. Raises ChoiceError if there are too few.
    """
    assert selector.pick is not None
    noun = pool.participants.noun
    count = amount_to_count(selector.pick, total, pool.quorum)
    if count > total:
        raise ChoiceError(f"{describe(selector)}: there are only {total} {noun} to pick from")
    if count > len(candidates):
        raise ChoiceError(
            f"{describe(selector)}: only {len(candidates)} of {total} {noun} are not already "
            "targeted by an overlapping step of the same kind"
        )
    # The caller rejects these two counts, so skip ``_take``, which may need a live graph.
    selects_all_of_several = count == total and total > 1
    if count == 0 or selects_all_of_several:
        return [n.name for n in candidates[:count]]
    return _take(selector, candidates, count, pool)


def _take(selector: Targets, candidates: Sequence[NodeInfo], count: int | None, pool: Pool) -> list[str]:
    """Return the first ``count`` candidates (None: all), after ranking them if ``by`` names a graph."""
    names = [n.name for n in candidates]
    if criterion := graph_criterion(selector.by):
        measure, graph = criterion
        names = rank(names, measure, graph, pool)
        if len(names) < (count or 1):
            kind = "cut vertices" if measure == "cut_vertex" else "running nodes"
            raise ChoiceError(
                f"{describe(selector)}: too few matching {kind} in the graph '{graph}': "
                f"{len(names)} found, {count or 1} needed"
            )
    return names[:count]


def counted(amount: Amount, names: Sequence[str], pool: Pool) -> list[str]:
    """Return the nodes that an amount refers to: for a keyword, those that vote, if any does."""
    if amount.kind in ("count", "percent", "rest"):
        return list(names)
    return [name for name in names if name not in pool.non_voters] or list(names)


def amount_to_count(amount: Amount, size: int, quorum: float = DEFAULT_QUORUM) -> int:
    """Convert an amount to a count out of ``size``.

    Percentages round half up. ``f`` is the largest number of failures that leaves a quorum.
    """
    if isinstance(amount, AnyAmount):
        return min(size, math.ceil(amount.value * size / 100 if amount.kind == "percent" else amount.value))
    if amount.kind == "count":
        return int(amount.value)
    if amount.kind == "percent":
        return math.floor(Fraction(str(amount.value)) * size / 100 + Fraction(1, 2))
    if amount.kind == "minority":
        return max(0, (size - 1) // 2)
    if amount.kind == "majority":
        return size // 2 + 1
    if amount.kind == "rest":
        return size
    return tolerated(size, quorum) + (amount.kind == "f+1")


def by_stake(
    amount: Amount, order: Sequence[NodeInfo], total: float, quorum: float = DEFAULT_QUORUM
) -> list[str]:
    """Choose nodes that together hold ``amount`` of the ``total`` stake, and return their names.

    - A percentage: close to that part of the stake.
    - ``minority``: as much as fits below half of the stake.
    - ``majority``: just more than half.
    - ``f``: as much as can fail while the other nodes still hold the ``quorum``.
    - ``f+1``: just enough to break the quorum.

    The nodes are taken greedily in the given ``order``, so the result is deterministic but not always the
    best fit.
    """
    stakes = [(n.name, exact(n.stake)) for n in order if n.stake]
    exact_total = exact(total)
    if amount.kind == "percent":
        return _nearest_subset(stakes, exact_total * Fraction(str(amount.value)) / 100)
    half = exact_total / 2
    quorum_breaking_stake = exact_total * (1 - threshold(quorum))
    if amount.kind == "minority":
        return _subset_below(stakes, half)
    if amount.kind == "f":
        return _subset_below(stakes, quorum_breaking_stake)
    if amount.kind == "majority":
        return _minimal_subset(stakes, is_enough=lambda weight: weight > half)
    return _minimal_subset(stakes, is_enough=lambda weight: weight >= quorum_breaking_stake)


def shares_f(amount: Amount, candidates: Iterable[NodeInfo], pool: Pool) -> bool:
    """Return whether an amount of honest nodes depends on the stake of the Byzantine ones."""
    has_stake = any(n.stake and n.name in pool.byzantine for n in pool.nodes)
    return amount.kind in ("f", "f+1") and has_stake and any(n.name not in pool.byzantine for n in candidates)


def beside_byzantine(amount: Amount, order: Sequence[NodeInfo], pool: Pool) -> list[str]:
    """Choose honest nodes that hold ``f`` or ``f+1`` of the stake together with the Byzantine ones.

    Raises ChoiceError if that leaves none, because a fault without a target would test nothing.
    """
    members = [name for name in pool.members if name not in pool.absent]
    total = pool.participants.stake(members)
    byzantine = pool.participants.stake(name for name in members if name in pool.byzantine)
    breaking_stake = exact(total) * (1 - threshold(pool.quorum)) - exact(byzantine)
    stakes = [(n.name, exact(n.stake)) for n in order if n.stake and n.name not in pool.byzantine]
    if amount.kind == "f":
        chosen = _subset_below(stakes, breaking_stake)
    else:
        chosen = _minimal_subset(stakes, is_enough=lambda weight: weight >= breaking_stake)
    if not chosen and isinstance(amount, AnyAmount) and stakes:
        return [min(stakes, key=lambda pair: pair[1])[0]]
    if not chosen:
        raise ChoiceError(
            f"{amount} includes the Byzantine stake ({byzantine:g} of {total:g}), so no matching honest node "
            "makes it up: add validators, or give a number"
        )
    return chosen


def _subset_below(stakes: Sequence[tuple[str, Fraction]], limit: Fraction) -> list[str]:
    """Take nodes in order, skipping each one that would bring their total stake to ``limit`` or above."""
    taken, weight = [], Fraction(0)
    for name, stake in stakes:
        if weight + stake < limit:
            taken.append(name)
            weight += stake
    return taken


def _nearest_subset(stakes: Sequence[tuple[str, Fraction]], target: Fraction) -> list[str]:
    """Choose nodes whose total stake is close to ``target``, and return their names.

    Go through the (name, stake) pairs in order, and take each node that still fits within ``target``. Then
    add the lightest remaining node if that brings the total closer. For example, with stakes 3, 3 and 5 and a
    target of 5, the first node fits, and the second is added because 6 is closer to 5 than 3 is.
    """
    taken, weight = [], Fraction(0)
    for name, stake in stakes:
        if weight + stake <= target:
            taken.append(name)
            weight += stake
    taken_names = set(taken)
    skipped = [(stake, i) for i, (name, stake) in enumerate(stakes) if name not in taken_names]
    if skipped:
        lightest_stake, lightest_index = min(skipped)
        overshoot = weight + lightest_stake - target
        shortfall = target - weight
        if overshoot < shortfall:
            lightest_name, _ = stakes[lightest_index]
            taken.append(lightest_name)
    return taken


def _minimal_subset(
    stakes: Sequence[tuple[str, Fraction]], is_enough: Callable[[Fraction], bool]
) -> list[str]:
    """Choose nodes whose total stake ``is_enough``, none of which could be spared. Return their names.

    First take the (name, stake) pairs in order until the total is enough. Then drop each node that is not
    needed after all. For example, with stakes 1, 2 and 5 and a need for 6, all three are taken, and then the
    first is dropped. The result is empty if even all nodes are not enough.
    """
    taken: list[tuple[str, Fraction]] = []
    weight = Fraction(0)
    for name, stake in stakes:
        if is_enough(weight):
            break
        taken.append((name, stake))
        weight += stake
    for name, stake in list(taken):
        if is_enough(weight - stake):
            taken.remove((name, stake))
            weight -= stake
    return [name for name, _ in taken] if is_enough(weight) else []


def split_proportionally(
    names: Sequence[str],
    parts: Sequence[Fraction],
    rng: random.Random,
    weights: Mapping[str, float] | None = None,
) -> list[list[str]]:
    """Split names at random into sides with the given proportions, which must sum to 1.

    Without weights, use the largest remainder method. With weights, assign the heaviest names first, each to
    the side that is furthest below its proportion.
    """
    shuffled = list(names)
    rng.shuffle(shuffled)
    if weights is None:
        return _split_by_count(shuffled, parts)
    return _split_by_weight(shuffled, parts, weights)


def _split_by_count(names: list[str], parts: Sequence[Fraction]) -> list[list[str]]:
    """Cut ``names`` into consecutive sides with the proportions ``parts``.

    Each side's size is rounded down, and the sides with the largest remainders then get one more name.
    """
    exact_counts = [part * len(names) for part in parts]
    counts = [math.floor(exact_count) for exact_count in exact_counts]
    by_largest_remainder = sorted(range(len(parts)), key=lambda side: counts[side] - exact_counts[side])
    unassigned_count = len(names) - sum(counts)
    for side in by_largest_remainder[:unassigned_count]:
        counts[side] += 1
    sides = []
    remaining = names
    for count in counts:
        sides.append(remaining[:count])
        remaining = remaining[count:]
    return sides


def _split_by_weight(
    names: list[str], parts: Sequence[Fraction], weights: Mapping[str, float]
) -> list[list[str]]:
    """Assign each name, heaviest first, to the side that is furthest below its part of the total weight."""
    sides: list[list[str]] = [[] for _ in parts]
    total = sum(exact(weights[n]) for n in names)
    side_weights = [Fraction(0)] * len(parts)
    for name in sorted(names, key=lambda n: -weights[n]):
        furthest_below = max(range(len(parts)), key=lambda side: parts[side] * total - side_weights[side])
        sides[furthest_below].append(name)
        side_weights[furthest_below] += exact(weights[name])
    return sides


def describe(wanted: Targets) -> str:
    """Format target fields in scenario syntax."""
    fields = wanted.model_dump(exclude_none=True, exclude_defaults=True, include=set(Targets.model_fields))
    if not fields:
        return "nodes"
    formatted = {
        k: _format_names(v) if isinstance(v, tuple) else str(getattr(wanted, k)) for k, v in fields.items()
    }
    if wanted.label:
        labels = (f"{key}: {_format_names(as_list(values))}" for key, values in wanted.label.items())
        formatted["label"] = "{" + ", ".join(labels) + "}"
    if list(formatted) == ["of"]:
        return formatted["of"]
    return "{" + ", ".join(f"{k}: {v}" for k, v in formatted.items()) + "}"


def _format_names(names: Iterable[str]) -> str:
    names = list(names)
    return names[0] if len(names) == 1 else f"[{', '.join(names)}]"


def selected_layers(selector: Targets, pool: Pool) -> frozenset[str]:
    """Return the layers (kinds of client) that the selector's field ``of`` covers. Raises ChoiceError."""
    _, matching_nodes = _resolve_names(selector.of or ("nodes",), pool)
    # A node that belongs to no declared participant has the empty layer.
    return frozenset(map(pool.participants.layer, matching_nodes)) - {""}


def _resolve_names(selectors: Sequence[str], pool: Pool) -> tuple[frozenset[str], frozenset[str]]:
    """Resolve selectors to (nodes given by node name or step name, all matching nodes)."""
    groups: dict[str, list[str]] = {}
    for n in pool.nodes:
        groups.setdefault(n.group, []).append(n.name)
    all_names = set(pool.names)
    named: set[str] = set()
    expanded: set[str] = set()
    for selector in selectors:
        if selector in all_names:
            named.add(selector)
        elif selector in ("nodes", "*"):  # all but helpers, even if a group has the default name "nodes"
            expanded.update(pool.members)
        elif selector in groups:
            expanded.update(groups[selector])
        elif selector in pool.hits:  # the targets of an earlier step, or one of its sides
            named.update(pool.hits[selector])
        elif selector.endswith("*"):
            matches = {n for n in all_names if n.startswith(selector[:-1])}
            if not matches:
                raise ChoiceError(f"no node's name begins with '{selector[:-1]}'")
            expanded.update(matches)
        else:
            nearest = difflib.get_close_matches(selector, [*all_names, *groups, *pool.hits, "nodes"], 1)
            hint = f" (nearest: {nearest[0]})" if nearest else ""
            raise ChoiceError(f"'{selector}' is not a node, group or earlier step{hint}")
    return frozenset(named), frozenset(named | expanded)


def matches_metadata(node: NodeInfo, selector: Targets) -> bool:
    """Return whether a node passes the selector's zone, host, participant and label filters."""
    return (
        (selector.zone is None or node.zone in selector.zone)
        and (selector.host is None or node.host in selector.host)
        and (selector.participant is None or node.participant in selector.participant)
        and all(node.labels.get(key) in as_list(values) for key, values in (selector.label or {}).items())
    )


def _resolved_facts(bound: Bound, pool: Pool) -> Mapping[str, Mapping[str, Any]]:
    """Return each node's facts, prepared for comparison with ``bound``.

    If the bound has no operator and its fact names a node, as in ``where: leader``, that fact is replaced by
    whether it names the node itself.
    """
    if bound.op is not None:
        return pool.facts
    flags = resolve_node_reference(bound.fact, pool.facts, {n.name: n.address for n in pool.nodes})
    return {n: {**facts, bound.fact: flags[n]} if n in flags else facts for n, facts in pool.facts.items()}


def filter_by_bound(bound: Bound, nodes: Sequence[NodeInfo], pool: Pool) -> list[NodeInfo]:
    """Return the nodes that satisfy a bound.

    A node without a comparable value satisfies neither the bound nor its negation. Raises ChoiceError, with
    the reason, if no node matches and some value was incomparable.
    """
    facts, matches, reason = _resolved_facts(bound, pool), [], ""
    for node in nodes:
        value = facts.get(node.name, {}).get(bound.fact)
        if value is None:
            continue
        if bound.op is None:
            value = _count_as_bool(value)
        known = facts[node.name]
        is_relative = isinstance(bound.value, Relative)
        before = known.baseline(bound) if is_relative and isinstance(known, NodeFacts) else None
        try:
            if compare(absolute(bound, before, pool.units), value, pool.units).holds:
                matches.append(node)
        except Incomparable as error:
            reason = reason or f"{node.name} {error}"
    if reason and not matches:
        raise ChoiceError(f"where '{bound}': no node matches: {reason}")
    return matches


def _count_as_bool(value: Any) -> Any:
    """Convert a count to a boolean, so that ``where: peers`` selects the nodes that have peers."""
    count = value[0] if is_point(value) else value
    return count != 0 if isinstance(count, int | float) else value
