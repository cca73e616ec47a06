"""The standard checks on blocks and heights."""

from __future__ import annotations

from collections.abc import Iterator
from functools import partial

from faults.fields import Duration
from runner.predicates.chain.chain_safety import NeverBack, NoConflict
from runner.predicates.chain.progress import Progress
from runner.predicates.standard.chain_survival import UNTESTED, KeepsChain
from runner.predicates.standard.finality import RegainsFinality
from runner.predicates.standard.recovery import KeepsUp
from runner.predicates.standard.step_waivers import NoOtherConflict
from runner.records.standard_checks import Derived, NotChecked
from runner.scenario.checks.waivers import dated_waivers, waivers_of
from runner.scenario.model import Named, Network, Observe, Scenario
from runner.scenario.observers.observe import facts_of, points_in
from runner.scenario.standard.conditions import (
    Condition,
    declared_facts,
    has_peers,
    named,
    on_fact,
    queries_by_group,
    stood_still,
)
from runner.scenario.standard.deadline import deadline_of


def agree(scenario: Scenario) -> Iterator[Condition]:
    """Compare every point, and the heights of nodes that report no head.

    If the blocks are declared ``random``, two miners may find a block at once. Competing branches of up to
    two blocks then pass, provided that their last common block was mined after the fault. The trial waits
    until one branch has won, or the fork has become a violation.
    """
    if not has_peers(scenario.network):
        return
    groups = queries_by_group(scenario.network).values()
    points = {fact for queries in groups for fact in points_in(queries)}
    compare = partial(on_fact, scenario, KeepsUp, lag=0 if scenario.derived.idle else None)
    for fact in sorted(points, key=lambda fact: (fact != "head", fact)):
        yield from compare(fact, points_in)
    if any(fact.endswith(".head") for fact in scenario.derived.unreported):
        yield from compare("height", facts_of)
    else:
        yield from compare("height", _facts_without_head)
    for fact in plain_facts(scenario.network):
        queries = [query for own in groups for query in own if fact in query.facts]
        per = "height" if all("height" in declared_facts((query,)) for query in queries) else None
        if fact in scenario.derived.unshared:
            yield NotChecked("agree", f"'{fact}' is no point, and differs between healthy nodes", fact=fact)
        else:
            yield from compare(fact, per=per)


def _facts_without_head(queries: tuple[Observe, ...]) -> frozenset[str]:
    return frozenset() if "head" in points_in(queries) else facts_of(queries)


def plain_facts(network: Network) -> list[str]:
    """Return ``head`` and ``state`` if they are reported without a height, and so may mean anything."""
    queries = [query for own in queries_by_group(network).values() for query in own]
    return [fact for fact in ("head", "state") if fact in facts_of(queries) - points_in(queries)]


def progress(scenario: Scenario) -> Iterator[Condition]:
    """Require the pace of the steady state."""
    network, derived = scenario.network, scenario.derived
    for fact in ("height", "finalized"):
        for check in on_fact(
            scenario, Progress, fact, interval=_epoch(network, fact) or _paced(derived, fact)
        ):
            yield stood_still(network, "progress") if derived.idle and isinstance(check, Named) else check


def _epoch(network: Network, fact: str) -> Duration | None:
    """Return the interval of a fact that counts epochs, which would take too long to measure."""
    counts_epochs = any(
        one.units.get(fact) == "epoch" for own in queries_by_group(network).values() for one in own
    )
    return Duration(1, "epoch") if counts_epochs and "epoch" in network.units else None


def _paced(derived: Derived, fact: str) -> Duration | None:
    """Return an interval whose stall time covers the rest that the healthy chain took."""
    pause_s = derived.rest_s if fact == "height" else max(derived.rest_s, derived.pause_s)
    return Duration(pause_s / 2) if derived.rest_s else None


def no_conflict(scenario: Scenario) -> Iterator[Condition]:
    """Compare the finalized blocks that have a hash.

    The signs of a conflict that polls of ``finalized`` cannot show are listed under
    [never_back](#nodes-that-report-no-final-block). A waiver of ``never_back`` does not cover them.
    """
    dated = (one for one in dated_waivers(scenario, "no_conflict") if one.fact in ("", "finalized"))
    if waivers := tuple((one.steps, one.nodes) for one in dated):
        return on_fact(scenario, NoOtherConflict, "finalized", points_in, waivers=waivers)
    return on_fact(scenario, NoConflict, "finalized", points_in)


def never_back(scenario: Scenario) -> Iterator[Condition]:
    """Watch ``finalized``, or else a durable ``height``.

    On a chain with finality, losing the whole chain is a rollback. A block that was missing for a while, but
    is back at the end, passes. To forbid that too, expect ``always: prefix_intact``.

    ### Old final blocks

    With a [query by ``$height``](../observing.md#blocks-by-their-height) for ``finalized``, Seatrial reads
    each node's last final block from before each fault again. At the end of the run it reads a few other
    heights, including those that a poll found missing. It can miss a hole between those heights. A node may
    name a new final block 5 s before it serves the block by height.

    - Another block at a final height is a rollback and a conflict.
    - A reported block that is missing at the end is a rollback if the node serves an older one, unless a
      fault has wiped the node.
    - If the node serves no older block either, it may prune, and ``older final blocks`` are listed as not
      checked.

    Without such a query, ``older final blocks`` are always listed as not checked. A query that gives only
    ``head`` also reads the last final block from before each fault, but finds a loss only if both facts give
    a block the same number and hash.

    ### Nodes that report no final block

    A node that has lost its chain may report no ``finalized`` until a new chain has outgrown the old one.
    ``never_back`` and ``no_conflict`` allow such gaps for up to half of the run, besides the time in which
    the node is down or its disk is stalled. They look for the loss in other facts:

    - A node's ``head`` replaces a block that the node had reported as ``finalized``: a rollback. It is also a
      conflict if the node reports that height as final, or if all nodes replace one after they restart
      together.
    - All nodes restart below their final block, and finalize a chain whose ``head`` differs at several
      heights, beginning with a final one: a rollback and a conflict.
    - All nodes restart at least three blocks below their final block, and ``height`` suggests that they [made
      those blocks again](#chains-without-finality), but no hash confirms or refutes that: unknown, because a
      slow replay looks the same.
    - ``finalized`` falls to height 0 without a hash, and no fault has wiped the node: a rollback.

    These signs, and a replaced block, also count for ``never_back`` and ``no_conflict`` in your own
    ``expect``, but there you must allow the gaps with ``missing``. If ``finalized`` counts epochs or slots,
    its hash must match a ``head`` to give the final block's height.

    A running node may also decline queries while a fault leaves it without a quorum, and until the
    deadline after that. The standard checks excuse such a silence of any length once the node shares a final
    block with another node again. The other node must have kept reporting, or the silent one must still serve
    its last final block from before the fault. A block that was finalized and replaced within the silence is
    missed, and the verdict says so.

    ### Killed Ethereum clients

    After SIGKILL, geth and Lodestar restart from an older final block. Their [presets](#presets), ``geth``
    and ``beacon``, declare ``volatile_finality``, which lets ``finalized`` fall in two cases:

    - In a node's first report after a kill, a forced stop or a power loss.
    - At an execution client, while its killed beacon node catches up. This needs
      [participants](../participants.md).

    The node must regain its height within the deadline after the last fault. A replaced block, a [lost
    chain](#chains-without-finality) and a fall after a graceful stop remain violations. A ``never_back`` in
    your own ``expect`` has neither allowance.

    ### Skipped blocks

    ``volatile_finality`` and a waiver with ``steps`` let a node skip blocks as it catches up, unless every
    node ends without one of its final blocks. A waiver covers only its ``nodes`` and its steps, and
    ``volatile_finality`` only a block that the node last served before a kill. The result is unknown if
    something else may have caused the hole:

    - The node also restarted in another step since it last served the block.
    - A poll found the block missing before the kill or the waived step. The polls read a node's newest final
      blocks every second or two, so a loss just before the kill can count as the kill's.
    - The node serves a block between the hole and its last final block before the restart, and was not seen
      to resume from below the hole.
    - The node kept running, and a step without the waiver may have taken the block.
    """
    deadline = Duration(deadline_of(scenario).seconds)
    resuming = tuple(
        name
        for one in waivers_of(scenario)
        if one.check == "never_back" and one.steps and one.fact in ("", "finalized")
        for name in one.nodes or ("nodes",)
    )
    yield from on_fact(scenario, RegainsFinality, "finalized", deadline=deadline, resuming=resuming)
    yield from on_fact(scenario, NeverBack, "height", _durable_facts)


def _durable_facts(queries: tuple[Observe, ...]) -> frozenset[str]:
    is_durable = any(query.protocol and query.protocol.durable_height for query in queries)
    return (
        declared_facts(queries) - {"finalized"}
        if is_durable and "finalized" not in declared_facts(queries)
        else frozenset()
    )


def keeps_chain(scenario: Scenario) -> Iterator[Condition]:
    """Stand in for ``never_back`` where no block is final.

    ### Chains without finality

    A proof-of-work chain has no block that ``never_back`` could protect. This check examines each time at
    which all nodes were down together. A graceful restart may take only the last two blocks. A crash may take
    unflushed blocks, but must leave more than a quarter of the chain. A wipe, a power loss or another disk
    fault excuses the loss. If your node flushes so rarely that a young chain is normally lost, waive the
    check with ``steps: kill``.

    A node may start low and replay its disk. Seatrial tells that from a new chain by the hashes of ``head``.
    With only ``height``, blocks count as replayed if they come back 1.5 times as fast as they were made.
    After a graceful restart, that must also be true of the last three reported heights that had to survive.
    The polls cannot show a smaller loss, so the verdict then lists ``last blocks`` as not checked. If all
    nodes restart again before they have their former height, they still owe those blocks.
    """
    waived_by = {
        one.source
        for one in waivers_of(scenario)
        if one.check == "never_back" and not (one.steps or one.nodes)
    }
    reported = (
        *on_fact(scenario, Progress, "finalized"),
        *on_fact(scenario, Progress, "height", _durable_facts),
    )
    is_final = any(isinstance(one, Named) for one in reported) and not waived_by
    has_height = any(isinstance(one, Named) for one in on_fact(scenario, Progress, "height"))
    restarts = any(step.fault.claims() & {"down", "restarted", "version"} for step in scenario.timeline)
    if has_height and not is_final and waived_by.isdisjoint({"scenario", "network"}):
        yield named(KeepsChain(deadline=Duration(deadline_of(scenario).seconds))) if restarts else UNTESTED
