"""Comparison of one node's reported or computed facts with a bound.

- ``lag`` is only a lower bound while another running node is unobserved.
- ``fork_depth`` has a resolution of ten samples, plus three times a longer ``every``. An older block counts
  as a possible fork until a common block links it to the highest chain.
- ``reorg_depth`` is unknown if a node adds more blocks between two polls than its response lists, unless a
  ``$height`` query fetches them. It is also unknown while a restarted node stays below its former tip, and no
  old block shows whether it replays or replaces its chain.
- ``memory``, ``open_files`` and ``threads`` have a resolution of one sample, or up to three on a host with
  over 35 nodes, and of 1% of memory. Memory is ``RssAnon``, ``RssShmem`` and ``VmSwap``, so pages that a
  node's processes share count once for each. Seatrial's own programs are left out, and for 2 s so is a
  process that the node did not start, such as a health check.
- ``cpu_time``, ``bytes_sent``, ``disk_usage``, ``disk_written`` and ``log_size`` have the same resolution in
  time up to 35 nodes on a host, 2 s at 100 nodes, and at most 10 s. The counters lack what a node uses
  between its last reading and its exit. For a node that ran before the trial, they start from its processes'
  totals, its open connections and its present log, so compare them with ``before``.
- ``bytes_sent`` is the TCP and UDP payload to other nodes, without retransmissions, multicast and Unix
  sockets. UDP counts from shortly after the node opens a socket. In a shared network namespace, a connection
  counts only up to its last reading. It is unknown while a node has connections only to unknown addresses.
- ``disk_usage`` counts each file with its length or its allocated blocks, whichever is less. A container
  without ``data`` has the writable volumes that it shares with no node, or without any, its writable layer.
  A large folder is read less often. The size is unknown once it is 15 s old, and while the node is down.
- ``disk_written`` is ``write_bytes`` of ``/proc/PID/io``, less the node's own writes to its log. The kernel
  counts whole pages of the page cache, which can have up to 2 MiB after a file was read. It is unknown if
  the data is on a tmpfs.
- ``log_size`` includes a container runtime's framing of each line.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from math import inf
from typing import TYPE_CHECKING, Any, cast

from faults.bounds import (
    Incomparable,
    NodeFacts,
    absolute,
    as_number,
    compare,
    format_amount,
    format_fact,
    threshold,
)
from faults.fields import Bound, Relative
from runner.evidence.decision.counters import hidden_count, restart_count
from runner.evidence.decision.observations import is_measured
from runner.evidence.decision.time_alignment import polled_at
from runner.evidence.finality.blocks.depth import Depth, deepest
from runner.evidence.findings.evidence import NodeEvidence, Observed
from runner.evidence.observed.builtin_facts import FINALITY_LAG, MEASURED_FACTS, UNITS
from runner.evidence.observed.snapshot import NodeView
from runner.evidence.observed.time_series import COUNTER_SUFFIX
from runner.predicates.facts import relative_bounds

if TYPE_CHECKING:
    from runner.evidence.decision.view import View

DEPTHS = ("fork_depth", "reorg_depth")
COMPUTED_FACTS = ("degree", "lag", "finality_age", FINALITY_LAG, *DEPTHS, "restarts")
"""The facts that Seatrial computes. A reported value takes precedence, except for ``degree``."""


def examine_fact(view: View, node: str, bound: Bound) -> tuple[NodeEvidence, float]:
    """Compare a node's latest value with a bound. Return ((outcome, description), distance from the bound).

    A computed value may be known only as a range: a ``lag`` of 1 may be greater while another node is
    unobserved. The outcome is a gap unless it is the same for the whole range.
    """
    view = view.of_layer(node)
    if not isinstance(bound.value, Relative):
        return _examine_fact(view, node, bound)
    return examine_relative(view, bound, baseline_of(view, node, bound), partial(_examine_amount, view, node))


def _examine_amount(view: View, node: str, limit: Bound) -> tuple[NodeEvidence, float]:
    amount = _amount(view, node, limit.fact)
    if amount is None:
        return _examine_fact(view, node, limit)
    if_reset = amount + hidden_count(view, node, limit.fact)
    if view.memory.decreases.get(limit.fact):  # the counter is known to start from 0
        amount = if_reset
    elif varies(view, limit, amount, if_reset):
        text = f"{limit.fact} is {format_amount(amount)}, or {format_amount(if_reset)} if a restart reset it"
        return (Observed.GAP, f"{text}; if none does, drop '{COUNTER_SUFFIX}' from its name"), 0.0
    return examine_value(view, limit, amount)


def examine_relative(
    view: View, bound: Bound, before: float | None, examine: Callable[[Bound], tuple[NodeEvidence, float]]
) -> tuple[NodeEvidence, float]:
    """Call ``examine`` with the bound that applies for the baseline ``before``, and quote that baseline."""
    if not isinstance(bound.value, Relative):
        return examine(bound)
    if before is None:
        return relative_bounds.without_baseline(view, bound.fact), 0.0
    try:
        limit = absolute(bound, before, view.units)
    except Incomparable as error:
        return (Observed.GAP, str(error)), 0.0
    (outcome, text), distance = examine(limit)
    if outcome in (Observed.MATCH, Observed.MISMATCH):
        shown = partial(format_amount, unit=unit_of(view, bound.fact))
        text = text.removesuffix(_wanted(limit))
        text += (
            f", {bound.op} {shown(cast(float, limit.value))} wanted ({bound.value}; before: {shown(before)})"
        )
    return (outcome, text), distance


def baseline_of(view: View, node: str, bound: Bound) -> float | None:
    """Return a node's value before the first fault, for a relative bound; None if it has none (yet)."""
    fact = bound.fact
    if fact in (*DEPTHS, "restarts") and fact not in view.memory.known:  # these start from 0
        return None if relative_bounds.is_early(view) else 0

    def read(past: View) -> dict[str, Any]:
        nodes = [n for n, state in past.now.nodes.items() if state.answers or is_measured(past, fact)]
        return {n: _amount(past, n, fact) or value_of(past, n, fact) for n in nodes}

    return relative_bounds.baselines(view.of_layer(node), bound, read).get(node)


def _amount(view: View, node: str, fact: str) -> float | None:
    """Return the number in a text such as "900kB", or a ``…_total`` counter continued across its resets."""
    text = view.fact(node, fact)
    if isinstance(text, str) and (number := threshold(Bound(fact, ">", text), view.units)) and number.unit:
        return number.value
    totals = view.memory.totals(fact).get(node) if fact.endswith(COUNTER_SUFFIX) else None
    return totals.at(view.now.t) if totals else None


def unit_of(view: View, fact: str) -> str:
    """Return the unit of a built-in fact, or an empty string."""
    return UNITS[fact] if view.memory.is_built_in(fact) else ""


def _examine_fact(view: View, node: str, bound: Bound) -> tuple[NodeEvidence, float]:
    is_computed = bound.fact in COMPUTED_FACTS and view.fact(node, bound.fact) is None
    depth = _depth(view, node, bound.fact) if is_computed and bound.fact in DEPTHS else None
    value = depth.least if depth else compared_value(view, node, bound)
    if value is None:
        return view.lacks(node, bound.fact), 0.0
    if depth and varies(view, bound, depth.least, depth.most):
        outcome = Observed.PENDING if depth.searching and not view.window_has_closed else Observed.GAP
        return (outcome, f"has a {bound.fact} between {depth.least} and {depth.most}"), 0.0
    may_be_greater = is_computed and bound.fact in ("lag", "fork_depth") and view.top_height[1]
    if may_be_greater and varies(view, bound, value, inf):
        text = f"has an unknown {bound.fact}, because another node's height was not observed"
        return (Observed.GAP, text), 0.0
    return examine_value(view, bound, value, is_least=bool(depth and depth.least < depth.most))


def varies(view: View, bound: Bound, least: float, most: float) -> bool:
    """Return whether the values from ``least`` to ``most`` differ in their outcome."""
    number = threshold(bound, view.units)
    values = {least, most, min(max(number.value, least), most) if number else least}
    return len(values) > 1 and len({examine_value(view, bound, value)[0][0] for value in values}) > 1


def _depth(view: View, node: str, fact: str) -> Depth | None:
    """Return the possible range of a node's ``reorg_depth`` or ``fork_depth``; None without a head."""
    ledger = view.memory.ledgers.get("head")
    if ledger is None or view.fact(node, "head") is None:
        return None
    depth = view.memory.reorgs.depth(node, view.since, view.now.t, view.sample_s)
    if fact == "fork_depth":
        possible_fork = view.possible_fork_depths.get(node, Depth())
        depth = deepest(depth, ledger.fork_depth(node, view.running()), possible_fork)
    # Only blocks that were read again limit the depth, and journals without a final audit omit those.
    return depth if view.memory.has_final_audit else Depth(depth.least, depth.least)


def compared_value(view: View, node: str, bound: Bound) -> Any:
    """Return the value of a node's fact in the form that ``bound`` tests, or None if it is unknown.

    A bound without an operator needs a boolean: ``leader: n2`` is True for n2 and False for the others.
    """
    value = value_of(view, node, bound.fact)
    if bound.op is not None or isinstance(value, bool):
        return value
    # If the node lacks only this fact, the other nodes may still name it.
    if value is None and not _reports_anything(view.node(node)):
        return None
    if value == "":  # the fact names no node, as when there is no leader
        return False
    return view.names(bound.fact).get(node, value)


def _reports_anything(node: NodeView) -> bool:
    """Return whether a node's queries succeeded, so that a missing name means "none" and not "unknown"."""
    return not node.why and any(value is not None for value in node.facts.values())


def value_of(view: View, node: str, fact: str) -> Any:
    """Return the current value of a node's fact, or None if it is unknown.

    A value that the node reports always wins. If there is none, these facts are computed:

    - ``restarts``: how often the node has restarted since the timeline began.
    - ``reorg_depth`` and ``fork_depth``: the least depth that the observed blocks prove.
    - ``finality_age``: the seconds since the node's finalized block last changed.
    - ``finality_lag``: how far the node's finalized block is behind its head.
    - ``lag``: how far the node's height is behind that of the highest node.
    """
    reported = view.fact(node, fact)
    if reported is not None or fact not in COMPUTED_FACTS:
        return reported
    view = view.of_layer(node)
    t, memory = view.now.t, view.memory
    if fact == "restarts":
        return restart_count(view, node)
    if fact in DEPTHS:
        return depth.least if (depth := _depth(view, node, fact)) else None
    if fact == "finality_age":
        until = t if view.phase == "before" else inf  # a baseline is read in hindsight
        # Prefer a fact in the units of ``head``, such as ``finalized_slot``.
        for finalized_fact in (memory.layers.of(node).in_head_units("finalized"), "finalized"):
            if memory.number(finalized_fact, node, t) is not None:
                polled = polled_at(memory, node, finalized_fact, t)  # the block may have changed since
                return max(0.0, polled - memory.series(finalized_fact)[node].unchanged_since(until))
    if fact == FINALITY_LAG and memory.is_built_in(fact):
        return _finality_lag(view, node)
    if fact == "lag":
        height = view.fact(node, "height")
        current_top_height, _ = view.top_height
        # An older response is measured against the greatest height at the time of that response.
        top_height = view.earlier_top_heights.get(node, current_top_height)
        if isinstance(height, int | float) and top_height is not None:
            return max(0, top_height - height)
    return None


def _finality_lag(view: View, node: str) -> float | None:
    """Return the distance from the finalized block to the head, as of the earlier of their polls."""
    memory, declared = view.memory, view.memory.layers.of(node)
    facts = ("head" if view.fact(node, "head") is not None else "height", declared.in_head_units("finalized"))
    if len({declared.units[fact] for fact in facts if fact in declared.units}) > 1:
        return None
    polls = [polled_at(memory, node, fact, view.now.t) for fact in facts]
    heights = []
    for fact, polled in zip(facts, polls, strict=True):
        if (height := as_number(fact, view.fact(node, fact))) is None:
            return None
        earlier = memory.number(fact, node, min(polls) + view.sample_s / 2) if polled > min(polls) else None
        heights.append(height if earlier is None else earlier)
    return max(0, heights[0] - heights[1])


def comparable(view: View, node: str) -> dict[str, Any]:
    """Return all of a node's known facts. A reported value takes precedence over a computed one.

    ``degree`` is not computed here, because it needs a graph.
    """
    reported = {fact: view.fact(node, fact) for fact in (*view.node(node).facts, "height")}
    computed = {
        fact: value_of(view, node, fact) for fact in (*COMPUTED_FACTS, *MEASURED_FACTS) if fact != "degree"
    }
    facts = {fact: value for fact, value in (*computed.items(), *reported.items()) if value is not None}
    return NodeFacts(facts, partial(baseline_of, view, node))


def examine_value(
    view: View, bound: Bound, value: Any, *, is_least: bool = False
) -> tuple[NodeEvidence, float]:
    """Compare a fact's value with a bound, such as ``lag <= 2``. Return ((outcome, description), distance).

    The outcome is a gap if the value is missing or cannot be compared. The distance is how far the value
    misses the bound: 0 if the bound is met or has no distance.
    """
    if value is None:
        return (Observed.GAP, f"does not report {bound.fact}"), 0.0
    try:
        result = compare(bound, value, view.units)
    except Incomparable as error:
        return (Observed.GAP, str(error)), 0.0
    is_size = unit_of(view, bound.fact) == "bytes"
    shown = format_amount(value, "bytes") if is_size else format_fact(result.value)
    shown += " s" * (unit_of(view, bound.fact) == "s")
    text = f"{bound.fact} is {'at least ' * is_least}{shown}{_wanted(bound)}"
    return (Observed.MATCH if result.holds else Observed.MISMATCH, text), result.missing


def _wanted(bound: Bound) -> str:
    return "" if bound.op is None else f", {bound.op} {bound.value} wanted"
