"""Agreement and safety predicates on chain state. Points ``[height, hash]`` compare by height."""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping
from math import inf
from typing import TYPE_CHECKING, Annotated, Any, ClassVar

from pydantic import Field

from faults.bounds import is_point
from runner.evidence.decision import observations, relations, time_alignment
from runner.evidence.decision.isolation import bridged_silences
from runner.evidence.finality.blocks.block_ledger import Ledger
from runner.evidence.finality.blocks.branches import rejoined_forks
from runner.evidence.finality.blocks.hashes import canonical, contrast, describe_values, short, sides_at
from runner.evidence.finality.blocks.points import EMPTY, NO_HASH, Point
from runner.evidence.finality.rules.conflicts import (
    Conflicts,
    HeightOverlap,
    conflicts_among,
    first_observed_height,
)
from runner.evidence.finality.rules.final_audit import audit_caveats
from runner.evidence.finality.rules.lost_finality import Loss, first_loss, suspicions
from runner.evidence.finality.rules.stored_finality import is_resumption
from runner.evidence.findings.advice import BY_HEIGHT, MAP_HEIGHT, MAP_POINT, MORE_HEIGHTS, WAIT_FOR_RISE
from runner.evidence.findings.evidence import Coverage, Evidence, Gap, NodeEvidence, Observed
from runner.evidence.findings.share import names, parse_share
from runner.predicates.chain.chain_comparison import ChainComparison, Disagreement
from runner.predicates.node_predicate import FactField, NodePredicate
from runner.records.cause import Cause
from runner.records.standard_checks import NotChecked

if TYPE_CHECKING:
    from runner.evidence.decision.view import View
    from runner.evidence.observed.fact_history import Decrease

SILENT_FINALITY = "finality at silent nodes"


def no_points(fact: str) -> Evidence:
    """Return the evidence for a fact that no node reported as a (height, hash) pair."""
    return Evidence(gaps=(Gap(f"no node reported {fact} as a height and a hash", MAP_POINT.format(fact)),))


def no_growth(fact: str, ledger: Ledger) -> Gap:
    """Return the gap for a chain without any block that could have been in conflict, or lost."""
    return Gap(
        f"{fact} stayed at height {ledger.max_height} for the whole run",
        f"{WAIT_FOR_RISE.format(fact)}, or lengthen the run",
    )


def _long_silences(view: View, fact: str, nodes: Iterable[str]) -> Iterator[NotChecked]:
    """Name the nodes that would have too many gaps, had they not been cut off."""
    silent = [
        node
        for node in nodes
        if not view.allows_gaps(observations.history_gaps(view, node, fact))
        and bridged_silences(view, node, fact)
    ]
    if silent:
        reason = f"{names(silent)} reported no '{fact}' while cut off, so only later reports were compared"
        yield NotChecked(SILENT_FINALITY, reason, "left_out")


def _comparison_remedy(view: View, fact: str) -> str:
    """Return the remedy for nodes that reported no common height. Only queries by height are audited."""
    return MORE_HEIGHTS if fact in view.memory.audited else BY_HEIGHT


class Agree(NodePredicate, name="agree", short="fact"):
    """Checks agreement: the targets report the same value of ``fact``.

    Blocks (``[height, hash]``) agree if no target is more than ``lag`` heights behind the highest, and no two
    targets have different hashes at the same height. A node on another chain does not count as the highest. A
    single target is compared with the other running nodes.

    Hexadecimal hashes are compared without regard to case and ``0x``. If the nodes split without a majority,
    every node fails.
    """

    per_layer: ClassVar[bool] = True
    fact: FactField
    """Fact to compare, such as ``head`` or ``leader``."""
    lag: Annotated[int, Field(ge=0)] | None = None
    """Maximum distance behind the highest target. Default: 1 for blocks and 0 for numbers. Without it, a
    number that keeps rising also agrees if every target has passed the previous sample's highest value."""
    per: FactField | None = None
    """Numeric fact, such as ``layer``, that serves as the height if ``fact`` has none."""

    def charted_lag(self, *, of_blocks: bool) -> int | None:
        """Return the allowed lag to show in the report's chart: ``lag``, which defaults to 1 for blocks."""
        return 1 if self.lag is None and of_blocks else self.lag

    def examine(self, view: View) -> Evidence:
        """Check that the targets currently report the same value of ``fact``.

        If there is only one target, it is compared with the other running nodes, but only the target is
        judged.
        """
        nodes: dict[str, NodeEvidence] = {}
        values: dict[str, Any] = {}
        unobserved = observations.unobserved(view, self.needs().facts)
        judged = self.judged(view)
        agrees = Observed.MATCH, "agrees"  # unless the comparison below overrides it
        for node in relations.compared(view, self, judged):
            if node in unobserved:
                nodes[node] = unobserved[node]
                continue
            value, gap = self._comparable_value(view, node)
            if gap is None:
                values[node] = value
                nodes[node] = agrees
            else:
                nodes[node] = gap
        disagreement = self._find_disagreement(view, values, total=len(nodes))
        nodes |= disagreement.nodes
        if self.share == "all":
            # If at least half of the nodes have a conflicting value (``rivals``), no side counts as correct.
            text = f"is on one side of a split in {self.fact} without a majority"
            nodes |= relations.without_majority(nodes, disagreement.rivals, text)
        all_have_values = len(values) == len(nodes)
        evidence = Evidence(
            summary="all agree",
            mismatch=disagreement.reason,
            nodes=nodes,
            share=self.share,
            remedy=_comparison_remedy(view, self.fact) if all_have_values else "",
            distance=disagreement.distance,
            unit=disagreement.unit,
            causes=disagreement.causes(self.fact),
        )
        return relations.about_targets(evidence, judged)

    def _find_disagreement(self, view: View, values: Mapping[str, Any], total: int) -> Disagreement:
        """Compare the nodes' values: as chain tips if all are (height, hash), and otherwise as plain values.

        ``total`` is the number of compared nodes, including those without a value.
        """
        distinct = {id(value): value for value in values.values()}  # many nodes share one object
        if values and all(map(is_point, distinct.values())):
            tips = {key: (int(point[0]), canonical(str(point[1]))) for key, point in distinct.items()}
            return self._compare_points(view, {node: tips[id(value)] for node, value in values.items()})
        return self._compare_values(view, values, total)

    def _comparable_value(self, view: View, node: str) -> tuple[Any, NodeEvidence | None]:
        """Return the node's value of ``fact`` in the form in which it is compared.

        If ``per`` is set, a plain value is paired with the fact that ``per`` names, as if the two were the
        height and hash of a block. For example, with ``per: layer``, the value "abc" at layer 7 becomes (7,
        "abc").

        The result is (value, None), or (None, gap) if the node did not report one of these facts.
        """
        value = view.fact(node, self.fact)
        if value is None:
            return None, view.lacks(node, self.fact)
        if value == 0 and self.fact in view.memory.ledgers:
            return None, (Observed.GAP, NO_HASH.format(self.fact))
        if self.per is None or is_point(value):
            return value, None
        height = view.fact(node, self.per)
        if isinstance(height, bool) or not isinstance(height, int | float):
            return None, view.lacks(node, self.per)
        return (int(height), str(value)), None

    def _compare_points(self, view: View, tips: dict[str, Point]) -> Disagreement:
        """Check that the nodes' latest blocks (``tips``) are on one chain and at most ``lag`` heights apart.

        Tips at different heights can be compared only through the blocks that the nodes reported earlier. The
        ledger has those blocks.
        """
        memory = view.memory
        if self.per is None or self.fact in memory.ledgers:
            ledger = memory.ledgers.get(self.fact, Ledger())
        else:
            # The fact is a plain value. Treat it as a hash, and the fact that ``per`` names as its height.
            ledger = memory.paired(self.fact, str(self.per))
        lag = 1 if self.lag is None else self.lag
        comparison = ChainComparison(view, self.fact, counter=self.per or self.fact, ledger=ledger, lag=lag)
        return comparison.of(tips, needs_all=self.share == "all")

    def _compare_values(self, view: View, values: Mapping[str, Any], total: int) -> Disagreement:
        """Find the nodes that disagree on a value that is not a block.

        If ``lag`` is set and all values are numbers, they may differ by that much. Otherwise every node must
        have the most common value, and those that do not are the ``rivals`` of the result.

        ``total`` is the number of compared nodes, including those without a value.
        """
        if not values:
            return Disagreement()
        numbers = [
            value
            for value in values.values()
            if isinstance(value, int | float) and not isinstance(value, bool)
        ]
        if self.lag and len(numbers) == len(values):
            return self._compare_numbers(view, values, self.lag, total)
        if self.lag is None and len(numbers) == len(values) and self._are_one_poll_apart(view, values):
            return Disagreement()
        disagreement = Disagreement()
        texts = {
            node: canonical(value) if isinstance(value, str) else str(value) for node, value in values.items()
        }
        if len(set(texts.values())) > 1:
            # A node that last responded before the value changed elsewhere may have the new value by now.
            # Report it as a gap, and do not compare it.
            outdated = time_alignment.superseded(view, self.fact, values)
            is_ordered = outdated and self.share == "all" and len(numbers) == len(values)
            if is_ordered and (behind := time_alignment.certainly_behind(view, self.fact, values)):
                for node, by in behind.items():
                    outdated[node] = Observed.MISMATCH, f"has {values[node]:.15g}, at least {by:.15g} behind"
                return Disagreement(nodes=outdated, distance=max(behind.values()), unit="heights")
            disagreement.nodes = outdated
            texts = {node: text for node, text in texts.items() if node not in outdated}
        most_common, _ = Counter(texts.values()).most_common(1)[0]
        disagreement.rivals = {
            node: (Observed.MISMATCH, f"has {contrast(value, most_common)}")
            for node, value in texts.items()
            if value != most_common
        }
        disagreement.nodes |= disagreement.rivals
        disagreement.reason = f"{self.fact} differs: {describe_values(texts)}" if disagreement.rivals else ""
        disagreement.distance = float(len(disagreement.rivals))
        return disagreement

    def _are_one_poll_apart(self, view: View, values: Mapping[str, float]) -> bool:
        """Return whether a rising number differs only by what it has risen since the previous sample."""
        lowest, (previous_t, _) = min(values.values()), view.memory.last_two_sample_times
        if lowest == max(values.values()) or view.memory.interval(self.fact) is None:
            return False
        earlier = [view.memory.number(self.fact, node, previous_t) for node in values]
        return all(value is not None and value < lowest for value in earlier)

    def _compare_numbers(self, view: View, values: Mapping[str, float], lag: int, total: int) -> Disagreement:
        """Find the nodes whose number is too far behind or ahead of the others.

        A node agrees if its number is between ``reference - lag`` and ``reference``. The reference is
        normally the highest number. It is lower if a few nodes are far ahead and ``share`` allows them to
        fail.

        ``total`` is the number of compared nodes, including those without a value.
        """
        reference = self._reference_value(sorted(values.values()), lag, total)
        # A node that responded earlier than the others must not be blamed for their progress since then.
        highest_when_polled = time_alignment.earlier_tops(view, self.fact, values)
        behind: dict[str, float] = {}
        for node, value in values.items():
            expected = min(reference, highest_when_polled.get(node, reference))
            behind[node] = expected - value
        disagreement = Disagreement(distance=max(0.0, max(behind.values()) - lag), unit="heights")
        for node, value in values.items():
            if behind[node] > lag:
                disagreement.nodes[node] = (
                    Observed.MISMATCH,
                    f"has {value:.15g}, {behind[node]:.15g} behind the highest",
                )
            elif value > reference:
                disagreement.nodes[node] = (
                    Observed.MISMATCH,
                    f"has {value:.15g}, {value - reference:.15g} ahead of the others",
                )
        return disagreement

    def _reference_value(self, ascending: list[float], lag: int, total: int) -> float:
        """Choose the number from which each node's lag is measured. ``ascending`` has the nodes' numbers.

        One node far ahead should not make all others fail. So choose the highest number with which enough of
        the ``total`` nodes agree, as ``share`` requires. For example, with 10, 10, 11 and 50, a ``lag`` of 1
        and a ``share`` of 75%, the result is 11.

        Return the highest number if none has enough nodes, or if ``share`` has an upper limit.
        """
        share = parse_share(self.share)
        if not share.is_capped:
            for candidate in reversed(ascending):
                within_lag = bisect_right(ascending, candidate) - bisect_left(ascending, candidate - lag)
                if within_lag >= share.least(total):
                    return candidate
        return ascending[-1]


class NoConflict(NodePredicate, name="no_conflict", short="fact"):
    """Checks safety: no two targets reported different hashes for the same height at any time in the run.

    ``share`` has no effect; exclude nodes with ``but``. A single target is compared with the other nodes. The
    result is unknown if the chain stayed at height 0.

    A target may report up to five consecutive blocks at heights that no other target reported. Those blocks
    cannot be compared, so a conflict among them can be missed. On a chain without empty slots, a block that a
    node merely lacks is no conflict; ``prefix_intact`` checks for that.
    """

    detects_defect = "fork"
    also_in_own_unit = True  # forks that fill different slots have checkpoints with the same number
    cumulative: ClassVar[bool] = True
    allows_no_grace = True
    per_layer: ClassVar[bool] = True
    on_blocks: ClassVar[bool] = True
    fact: FactField
    """Fact that gives a block as ``[height, hash]``, usually ``finalized``."""

    def is_clean(self, view: View) -> bool:
        """Check that no height has ever had two hashes, and that no restart has replaced the final blocks."""
        ledger = view.memory.ledgers.get(self.fact)
        return ledger is None or not (ledger.forked or first_loss(view, self.fact))

    def examine(self, view: View) -> Evidence:
        """Find the lowest height with conflicting hashes, and the nodes that reported each."""
        ledger, targets = view.memory.ledgers.get(self.fact), set(view.targets(self))
        if ledger is None:
            return no_points(self.fact)
        compared_nodes = targets.union(relations.counterparts(view, self))
        conflicts = self.conflicts(view, ledger)
        if not conflicts:
            loss = first_loss(view, self.fact, lambda one: self.excuses(one, view))
            if loss and not targets.isdisjoint(loss.blackout.heights):
                if not loss.is_proven:
                    return Evidence(gaps=(loss.gap(view, self.fact),))
                cause = Cause(nodes=tuple(loss.blackout.heights), height=int(loss.final))
                return Evidence(counterexample=f"the nodes {loss.describe(view)}", causes=(cause,))
            return self._coverage_evidence(view, ledger, compared_nodes)
        height = min(conflicts)
        # The sides of the conflict as (hash, nodes), largest first. All but the largest side are blamed.
        sides = sorted(conflicts[height].items(), key=lambda side: -len(side[1]))
        side_texts = _describe_sides(sides, ledger.reports[height])
        suffix = f" (and at {len(conflicts) - 1} more heights)" if len(conflicts) > 1 else ""
        first_seen_height = first_observed_height(conflicts, ledger)
        if first_seen_height != height:  # the violation is dated by this one
            suffix += f", first seen at height {first_seen_height}"
        majority_hash, _ = sides[0]
        nodes: dict[str, NodeEvidence] = {
            node: (Observed.MISMATCH, f"has {short(digest, [majority_hash])} at height {height}")
            for digest, members in sides[1:]
            for node in members
        }
        reason = f"conflict in {self.fact} at height {height}: {'; '.join(side_texts)}{suffix}"
        by_hashes = _group_by_hash_sequence(sides, ledger.reports[height])
        seen = sides_at(height, {node: own for own, members in by_hashes.items() for node in members})
        return Evidence(
            counterexample=reason,
            nodes=nodes,
            distance=float(len(conflicts)),
            unit="heights",
            causes=(Cause(kind="fork", height=height, seen=seen),),
        )

    def conflicts(self, view: View, ledger: Ledger) -> Conflicts:
        """Return the conflicts that count."""
        targets = set(view.targets(self))
        return conflicts_among(ledger, targets, targets.union(relations.counterparts(view, self)))

    def excuses(self, loss: Loss, view: View) -> bool:
        """Return whether a loss of final blocks does not count."""
        return False

    def omissions(self, view: View) -> Iterator[NotChecked]:
        """Report a suspected loss here too, since ``never_back`` may be waived."""
        yield from suspicions(view, self.fact)
        yield from _long_silences(view, self.fact, view.ran(self))

    def _coverage_evidence(self, view: View, ledger: Ledger, targets: set[str]) -> Evidence:
        """Build the evidence for a run in which no conflicting hashes were found.

        The absence of a conflict proves something only where hashes were compared. So a node passes only if
        it reported hashes, and enough of them at heights that other nodes reported too. Any other node is
        reported as a gap.
        """
        overlap = HeightOverlap(self.fact, ledger, targets)
        nodes: dict[str, NodeEvidence] = {}
        remedy = ""
        for node in view.ran(self):
            if node not in ledger.latest:
                if node in view.memory.series(self.fact):  # the node reported the fact as a plain number
                    nodes[node] = Observed.GAP, NO_HASH.format(self.fact)
                else:
                    nodes[node] = view.lacks(node, self.fact)
            elif reason := overlap.why_incomparable(node):
                nodes[node] = Observed.GAP, reason
                remedy = _comparison_remedy(view, self.fact)
            else:
                nodes[node] = Observed.MATCH, "has no conflicting hash"
        # A chain that did not grow proves little. That is a caveat, and also a gap if it stayed at height 0.
        standstill = no_growth(self.fact, ledger)
        # A height was compared if several nodes reported the same hash for it.
        compared_heights = sum(
            any(len(reporters) > 1 for reporters in hashes.values()) for hashes in ledger.reports.values()
        )
        return Evidence(
            summary=f"one hash at each of {len(ledger.reports)} heights",
            nodes=nodes,
            coverage=(Coverage(f"{self.fact} heights compared between nodes", compared_heights, minimum=0),),
            gaps=() if ledger.max_height > 0 else (standstill,),
            caveats=audit_caveats(view, self.fact) + (() if ledger.has_grown else (standstill.text,)),
            remedy=remedy,
            distance=0.0,
            unit="heights",
        )


def _describe_sides(
    ranked: list[tuple[str, list[str]]], times: Mapping[str, Mapping[str, float]]
) -> list[str]:
    """Describe who reported which hash at a height. A node that replaced its block is named only once.

    ``ranked`` lists (hash, nodes), largest side first. ``times`` maps hash → node → time of the report.
    """
    nodes_by_hash_sequence = _group_by_hash_sequence(ranked, times)
    leading_hashes = [digest for digest, _ in ranked[:3]]  # abbreviations show where they differ from these
    parts = []
    # The nodes that replaced their block, and so have several hashes, come last.
    for digests, members in sorted(nodes_by_hash_sequence.items(), key=lambda side: len(side[0]) > 1):
        present_verb = "has" if len(members) == 1 else "have"
        verb = "had" if len(digests) > 1 else present_verb
        hash_texts = ", then ".join(short(digest, leading_hashes) for digest in digests)
        parts.append(f"{names(members, 5)} {verb} {hash_texts}")
    return parts


def _group_by_hash_sequence(
    sides: list[tuple[str, list[str]]], times: Mapping[str, Mapping[str, float]]
) -> dict[tuple[str, ...], list[str]]:
    """Group the nodes by the hashes that they reported at one height, in the order of their reports.

    ``sides`` lists (hash, nodes). ``times`` maps hash → node → time of the report.
    """
    digests_by_node: dict[str, list[str]] = {}
    for digest, members in sides:
        for node in members:
            digests_by_node.setdefault(node, []).append(digest)
    nodes_by_hash_sequence: dict[tuple[str, ...], list[str]] = {}
    for node, node_digests in digests_by_node.items():
        in_order = sorted((times[digest][node], digest) for digest in node_digests)
        nodes_by_hash_sequence.setdefault(tuple(digest for _, digest in in_order), []).append(node)
    return nodes_by_hash_sequence


class NeverBack(NodePredicate, name="never_back", short="fact"):
    """Checks monotonicity: ``fact`` never decreased at a target, and no reported block was replaced.

    A node's history is reset when a fault wipes its disk.
    """

    cumulative: ClassVar[bool] = True
    allows_no_grace = True
    per_layer: ClassVar[bool] = True
    on_blocks: ClassVar[bool] = True
    fact: FactField
    """Fact that must not decrease: a number, or a block as ``[height, hash]``."""

    def is_clean(self, view: View) -> bool:
        """Check that the fact never decreased, and no block was replaced, at any node."""
        return self.share == "all" and not (
            view.memory.decreases.get(self.fact) or first_loss(view, self.fact)
        )

    def omissions(self, view: View) -> Iterator[NotChecked]:
        """Report a suspected loss, and the silences that only later blocks excuse."""
        yield from suspicions(view, self.fact)
        yield from _long_silences(view, self.fact, view.ran(self))

    def examine(self, view: View) -> Evidence:
        """Check that no target's ``fact`` decreased in the window, and that no target replaced a block.

        A target that did is reported with its first such event. A target that may have replaced a block
        between two samples is reported as a gap.
        """
        ledger = view.memory.ledgers.get(self.fact)
        # The nodes that reported the fact, as a number (``series``) or as a block (``ledger``).
        reporting = view.memory.series(self.fact).keys() | (ledger.latest if ledger else ())
        nodes = {
            node: (Observed.MATCH, "never went back") if node in reporting else view.lacks(node, self.fact)
            for node in view.ran(self, self.fact)
        }
        all_decreases = view.memory.decreases.get(self.fact, ())
        rollbacks = [(one.node, text) for one in self._decreases(view) if (text := self._rollback(view, one))]
        if not rollbacks and (loss := first_loss(view, self.fact)):
            rollbacks = [(node, loss.describe(view)) for node in nodes if node in loss.blackout.heights]
            if rollbacks and not loss.is_proven:
                return Evidence(gaps=(loss.gap(view, self.fact),))
        decreased_nodes = {decrease.node for decrease in all_decreases}
        # If two nodes had different blocks at height 5, but the same block at height 8, one of them must have
        # replaced its block at height 5. It is unknown which one, so both get a gap.
        possible_replacements = rejoined_forks(ledger, view.begun, decreased_nodes) if ledger else ()
        for node, height in possible_replacements:
            if node in nodes:
                text = f"may have replaced its block at height {height}, where nodes on its chain had another"
                nodes[node] = (Observed.GAP, text)
        # In reverse, so that a node's earliest decrease is the one that remains.
        nodes |= {node: (Observed.MISMATCH, text) for node, text in reversed(rollbacks)}
        return Evidence(
            summary=f"{self.fact} never went back",
            nodes=nodes,
            share=self.share,
            gaps=(no_growth(self.fact, ledger),) if ledger and ledger.max_height == 0 else (),
            caveats=audit_caveats(view, self.fact),
            distance=float(len(rollbacks)),
            unit="times",
        )

    def _decreases(self, view: View) -> list[Decrease]:
        decreases = view.memory.decreases.get(self.fact, ())
        nodes = set(view.ran(self, self.fact) if decreases else ())
        return [
            one
            for one in decreases
            if one.node in nodes and view.claimed(one.node).has_report(one.t, self.fact)
        ]

    def _rollback(self, view: View, decrease: Decrease) -> str:
        """Describe a decrease, unless it is excused."""
        if is_resumption(view, self.fact, decrease):
            return ""
        return f"{self.fact} {decrease.text} at {view.at(decrease.t)}"


class FreshFinal(NodePredicate, name="fresh_final"):
    """Checks that finality has resumed: each target has finalized a block above every height reported before
    the window opened. In ``during`` and ``always``, that must happen by the window's end.
    """

    awaits_witness = True
    per_layer: ClassVar[bool] = True
    on_blocks: ClassVar[bool] = True
    fact: FactField = "finalized"
    """Fact that gives the last finalized block or its height."""

    def is_cumulative(self) -> bool:
        """Return True, because the block is awaited until the window's end."""
        return True

    def examine(self, view: View) -> Evidence:
        """Check that each target has finalized a block above the greatest height when the window opened.

        ``fact`` may have another unit than the heights, such as epochs instead of slots. The finalized
        block's height is then found by its hash, among the blocks that nodes reported as ``head``.
        """
        has_same_unit = self._counts_like_head(view)
        height_facts = ("height", "head", self.fact) if has_same_unit else ("height", "head")
        start = self._start(view)
        start_height = view.memory.highest(height_facts, start)
        if start_height is None:
            return Evidence(gaps=(Gap("no height was known when the window opened", MAP_HEIGHT),))
        # Look up the finalized blocks by hash, except those whose own number shows that they are fresh.
        look_up_to = start_height if has_same_unit else inf
        finalized_head_heights = self._in_head_units(view, look_up_to)
        nodes: dict[str, NodeEvidence] = {}
        shortfall = 0.0  # the most heights that any node still has to finalize
        for node in self.judged(view):
            finalized = view.memory.number(self.fact, node, view.now.t)
            if finalized is None:
                nodes[node] = view.lacks(node, self.fact)
                continue
            head_height = finalized_head_heights.get(node)
            if head_height is not None and head_height > start_height:
                # The hash shows that the block is fresh. Continue with the height that it had as a head.
                finalized = max(head_height, finalized) if has_same_unit else head_height
            elif not has_same_unit:
                nodes[node] = self._not_fresh(view, node, finalized, start)
                continue
            shortfall = max(shortfall, start_height + 1 - finalized)
            outcome = Observed.MATCH if finalized > start_height else Observed.MISMATCH
            nodes[node] = (
                outcome,
                f"{self.fact} is at {finalized:.15g}, newer than {start_height:.15g} wanted",
            )
        summary = f"{self.fact} is newer than height {start_height:.15g}"
        return Evidence(summary=summary, nodes=nodes, share=self.share, distance=shortfall, unit="heights")

    def _start(self, view: View) -> float:
        """Return when the heights at the window's opening were known. An earlier poll may lack a block."""
        if view.phase != "after" or view.onset is not None:
            return view.effect(first=True)
        return min((view.first_after(node, "height", view.since) for node in view.running()), default=inf)

    def _counts_like_head(self, view: View) -> bool:
        """Return whether ``fact``, ``head`` and ``height`` have the same unit, as far as they declare one."""
        units = {view.memory.layers.unit(fact, view.roster.names) for fact in ("height", "head", self.fact)}
        declared_units = units - {""}
        return len(declared_units) < 2

    def _not_fresh(self, view: View, node: str, finalized: float, start: float) -> NodeEvidence:
        """Decide between a mismatch and a gap for a node whose finalized block is not known to be fresh.

        This is used if ``fact`` has another unit than ``head``, and the block's hash matches no head that is
        newer than the window. ``finalized`` is the block's number.

        The block is certainly old if its hash matches an older head, or if its number was already finalized
        when the window opened. That is a mismatch. Otherwise its age is unknown, which is a gap.
        """
        heads = view.memory.ledgers.get("head", Ledger())
        finalized_ledger = view.memory.ledgers.get(self.fact, Ledger())
        was_reported_as_head = False
        if node in finalized_ledger.tip:
            _, finalized_hash = finalized_ledger.tip[node]
            was_reported_as_head = any(finalized_hash in hashes for hashes in heads.reports.values())
        finalized_before = view.memory.highest((self.fact,), start)
        if was_reported_as_head or (finalized_before is not None and finalized <= finalized_before):
            return Observed.MISMATCH, f"{self.fact} is at {finalized:.15g}, a block from before the window"
        return Observed.GAP, f"has a {self.fact} block that no node reported as its head"

    def _in_head_units(self, view: View, highest: float) -> dict[str, int]:
        """Return the height of each node's latest finalized block, in the unit that ``head`` uses.

        A beacon chain numbers its finalized blocks by epoch and its heads by slot, so only the hash links the
        two. For example, if n1 finalized hash A as epoch 3, and any node reported A as its head at slot 96,
        the result has ``{n1: 96}``.

        Finalized blocks are ignored if they were never reported as a head, or their number is above
        ``highest``.
        """
        # Both map a height or number → hash → the nodes that reported it.
        heads = view.memory.ledgers.get("head", Ledger()).reports
        finalized = view.memory.ledgers.get(self.fact, Ledger()).reports
        head_heights = {
            digest: height for height, hashes in heads.items() for digest in hashes if digest != EMPTY
        }
        height_by_node: dict[str, int] = {}
        # In ascending order, so that a node's latest block overwrites its earlier ones.
        for number in sorted(number for number in finalized if number <= highest):
            for digest in finalized[number].keys() & head_heights.keys():
                reporters = finalized[number][digest]
                height_by_node |= dict.fromkeys(reporters, head_heights[digest])
        return height_by_node
