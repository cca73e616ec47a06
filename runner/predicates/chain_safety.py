"""Agreement and safety predicates on chain state. Points ``[height, hash]`` compare by height."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Mapping
from itertools import groupby, zip_longest
from typing import TYPE_CHECKING, Annotated, Any, ClassVar

from pydantic import Field

from faults import fact_sets
from faults.bounds import is_point
from runner.predicates import observations, time_alignment
from runner.predicates.block_ledger import Ledger
from runner.predicates.branches import unlinked_branches
from runner.predicates.evidence import Coverage, Evidence, Gap, NodeEvidence, Observed
from runner.predicates.fork_detection import Branch, branches
from runner.predicates.node_predicate import FactField, NodePredicate
from runner.predicates.share import grouped, names
from runner.predicates.snapshot import Point

if TYPE_CHECKING:
    from runner.predicates.view import View

SHOWN_CHARS = 8
NO_HASH = "reports {0} without a hash"
BY_HEIGHT = "add a query by $height to 'observe', so that nodes are compared at common heights"
SLOT_SAMPLES = 12
"""Samples for which an empty slot shows a present fork: verifying the next one takes several queries."""
MAX_UNSHARED_HEIGHTS = 5
"""The maximum number of consecutive heights that a node alone may report without causing a gap."""


def no_points(fact: str) -> Evidence:
    """Return the evidence for a fact that no node reported as a (height, hash) pair."""
    return Evidence(
        gaps=(
            Gap(
                f"no node reported {fact} as a height and a hash", f"map {fact}: [HEIGHT, HASH] in 'observe'"
            ),
        )
    )


def audit_caveats(view: View, fact: str) -> tuple[str, ...]:
    """Return the caveat for a claim about the whole run whose hashes were not read again at the end."""
    if view.phase != "always" or fact in view.memory.audited or fact not in view.memory.ledgers:
        return ()
    why = "it has no query by $height" if view.memory.audits else "the journal is from an earlier version"
    return (f"no final audit of {fact}: {why}",)


def short(value: Any, others: Iterable[Any] = ()) -> str:
    """Abbreviate a set to its size, and a hash to its start and the parts where ``others`` first differ."""
    if (items := fact_sets.members(value)) is not None:
        return f"a set of {len(items)}"
    text, shown = str(value), set(range(SHOWN_CHARS))
    for other in map(str, others):
        if other != text and other[:SHOWN_CHARS] == text[:SHOWN_CHARS]:
            first = next(i for i, (a, b) in enumerate(zip_longest(text, other)) if a != b)
            shown.update(range(first - SHOWN_CHARS // 2, first + SHOWN_CHARS // 2))
    parts = groupby(range(len(text)), key=shown.__contains__)
    return "".join("".join(text[i] for i in part) if is_shown else "…" for is_shown, part in parts)


def _contrast(value: str, common: str, *others: str) -> str:
    """Abbreviate a value; for a set, add how it differs from the most common set."""
    difference, text = fact_sets.difference(value, common), short(value, (common, *others))
    return f"{text} {difference}" if difference else text


def describe_values(values: Mapping[str, str]) -> str:
    """Format values as ``n1, n2 have 3fa2…; n5 has 91bc…``, the most frequent first."""
    groups: dict[str, list[str]] = {}
    for node, value in values.items():
        groups.setdefault(value, []).append(node)
    ranked = sorted(groups.items(), key=lambda g: -len(g[1]))
    parts = [
        f"{names(m, 5)} {'has' if len(m) == 1 else 'have'} {_contrast(v, *dict(ranked[:3]))}"
        for v, m in ranked[:3]
    ]
    if len(ranked) > 3:
        parts.append(f"{len(ranked) - 3} more values")
    return "; ".join(parts)


def _slot_conflict(view: View, ledger: Ledger, one: Branch, other: Branch) -> int | None:
    """Find a recent height at which only one of two branches has a block, and add it to both."""
    height = ledger.slot_conflict(one.nodes[0], other.nodes[0], view.now.t - SLOT_SAMPLES * view.sample_s)
    if height is not None:
        for branch in (one, other):
            branch.chain[height] = ledger.latest[branch.nodes[0]][height]
    return height


class Agree(NodePredicate, name="agree", short="fact"):
    """Checks agreement: the targets report the same value of ``fact``.

    Blocks (``[height, hash]``) agree if no target is more than ``lag`` heights behind the highest, and no two
    targets have different hashes at the same height.
    """

    fact: FactField
    """Fact to compare, such as ``head`` or ``leader``."""
    lag: Annotated[int, Field(ge=0)] | None = None
    """Maximum distance behind the highest target. Default: 1 for blocks and 0 for numbers."""
    per: FactField | None = None
    """Numeric fact, such as ``layer``, that serves as the height if ``fact`` has none."""

    def examine(self, view: View) -> Evidence:
        """Compare the targets' current values. Points are compared by height."""
        nodes: dict[str, NodeEvidence] = {}
        values: dict[str, Any] = {}
        lacking = observations.unobserved(view, self.needs().facts)
        for node in self.judged(view):
            value, why = (None, lacking[node]) if node in lacking else self._value(view, node)
            if why is None:
                values[node] = value
            nodes[node] = why or (Observed.MATCH, "agrees")
        if values and all(is_point(v) for v in values.values()):
            tips = {n: (int(v[0]), str(v[1])) for n, v in values.items()}
            text, distance, unit = self._points(view, tips, nodes)
        else:
            text, distance, unit = self._plain(view, values, nodes)
        return Evidence(
            summary="all agree",
            mismatch=text,
            nodes=nodes,
            share=self.share,
            remedy=BY_HEIGHT if len(values) == len(nodes) else "",
            distance=distance,
            unit=unit,
        )

    def _value(self, view: View, node: str) -> tuple[Any, NodeEvidence | None]:
        value = view.fact(node, self.fact)
        if value is None:
            return None, view.lacks(node, self.fact)
        if self.per is None or is_point(value):
            return value, None
        count = view.fact(node, self.per)
        if isinstance(count, bool) or not isinstance(count, int | float):
            return None, view.lacks(node, self.per)
        return (int(count), str(value)), None

    def _points(
        self, view: View, tips: dict[str, Point], nodes: dict[str, NodeEvidence]
    ) -> tuple[str, float, str]:
        """Mark lagging, forked and incomparable nodes in ``nodes``. Return (reason, distance, unit)."""
        lag = 1 if self.lag is None else self.lag
        top = max(height for height, _ in tips.values())
        tops = time_alignment.earlier_tops(view, self.per or self.fact, tips)
        behind = {
            n: by for n, (height, _) in tips.items() if (by := int(min(top, tops.get(n, top))) - height) > lag
        }
        for node, by in behind.items():
            nodes[node] = (Observed.MISMATCH, f"is at height {tips[node][0]}, {by} behind the highest")
        known = view.memory
        is_own = self.per is None or self.fact in known.ledgers  # a point has its own height
        ledger = known.ledgers.get(self.fact, Ledger()) if is_own else known.paired(self.fact, str(self.per))
        if len(set(tips.values())) == 1:
            return "", 0.0, "nodes"  # the common case: all tips are equal
        since = known.looked[0]
        near = {n: ledger.reported_chain(n, tip, lag, since) for n, tip in tips.items() if n not in behind}
        main, *others = branches(near)
        lowest = min(told.tip[0] for told in near.values()) - lag
        text = ""
        for branch in others:
            height = main.fork(branch)
            if height is None or height < lowest:
                height = _slot_conflict(view, ledger, main, branch)
            if height is None:
                why = f"cannot be compared: it reported no {self.fact} at a height that the others reported"
                nodes.update(dict.fromkeys(branch.nodes, (Observed.GAP, why)))
                continue
            if ledger.may_be_reorg(main.nodes[0], branch.nodes[0], height, since):
                why = f"cannot be compared yet: a reorg may have replaced the block at height {height}"
                nodes.update(dict.fromkeys(branch.nodes, (Observed.GAP, why)))
                continue
            why = f"has {short(branch.chain[height], [main.chain.get(height)])} at height {height}"
            nodes.update(dict.fromkeys(branch.nodes, (Observed.MISMATCH, why)))
            if not text:
                said = {n: b.chain[height] for b in (main, *others) if height in b.chain for n in b.nodes}
                text = f"{self.fact} differs at height {height}: {describe_values(said)}"
        if behind:
            worst = grouped({n: nodes[n][1] for n in behind})
            return (f"{text}; {worst}" if text else worst), float(max(behind.values()) - lag), "heights"
        return text, float(sum(a is Observed.MISMATCH for n, (a, _) in nodes.items() if n in tips)), "nodes"

    def _plain(
        self, view: View, values: Mapping[str, Any], nodes: dict[str, NodeEvidence]
    ) -> tuple[str, float, str]:
        if not values:
            return "", 0.0, "nodes"
        numbers = [v for v in values.values() if isinstance(v, int | float) and not isinstance(v, bool)]
        if self.lag and len(numbers) == len(values):
            top, tops = max(numbers), time_alignment.earlier_tops(view, self.fact, values)
            behind = {node: min(top, tops.get(node, top)) - value for node, value in values.items()}
            for node, by in behind.items():
                if by > self.lag:
                    nodes[node] = (Observed.MISMATCH, f"has {values[node]:g}, {by:g} behind the highest")
            return "", max(0.0, max(behind.values()) - self.lag), "heights"
        shown = {n: str(v) for n, v in values.items()}
        if len(set(shown.values())) > 1:
            nodes |= time_alignment.superseded(view, self.fact, values)
            shown = {n: text for n, text in shown.items() if nodes[n][0] is Observed.MATCH}
        common = Counter(shown.values()).most_common(1)[0][0]
        differs = [n for n, v in shown.items() if v != common]
        for node in differs:
            nodes[node] = (Observed.MISMATCH, f"has {_contrast(shown[node], common)}")
        text = f"{self.fact} differs: {describe_values(shown)}" if differs else ""
        return text, float(len(differs)), "nodes"


class NoConflict(NodePredicate, name="no_conflict", short="fact"):
    """Checks safety: no two targets reported different hashes for the same height at any time in the run.

    ``share`` has no effect; exclude nodes with ``but``.
    """

    cumulative: ClassVar[bool] = True
    fact: FactField
    """Fact that gives a block as ``[height, hash]``, usually ``finalized``."""

    def is_clean(self, view: View) -> bool:
        """Check that no height has ever had two hashes."""
        ledger = view.memory.ledgers.get(self.fact)
        return ledger is None or not ledger.forked

    def examine(self, view: View) -> Evidence:
        """Find the lowest height with conflicting hashes, and the nodes that reported each."""
        ledger, targets = view.memory.ledgers.get(self.fact), set(view.targets(self))
        if ledger is None:
            return no_points(self.fact)
        conflicts = {}
        for height in ledger.forked:
            said = {d: [n for n in by if n in targets] for d, by in ledger.said[height].items()}
            said = {d: nodes for d, nodes in said.items() if nodes}
            if len(said) > 1:
                conflicts[height] = said
        if not conflicts:
            return self._compared(view, ledger, targets)
        height = min(conflicts)
        ranked = sorted(conflicts[height].items(), key=lambda g: -len(g[1]))
        parts = [
            f"{names(m, 5)} {'has' if len(m) == 1 else 'have'} {short(d, dict(ranked[:3]))}"
            for d, m in ranked
        ]
        more = f" (and at {len(conflicts) - 1} more heights)" if len(conflicts) > 1 else ""
        nodes: dict[str, NodeEvidence] = {
            n: (Observed.MISMATCH, f"has {short(d, [ranked[0][0]])} at height {height}")
            for d, members in ranked[1:]
            for n in members
        }
        reason = f"conflict in {self.fact} at height {height}: {'; '.join(parts)}{more}"
        return Evidence(counterexample=reason, nodes=nodes, distance=float(len(conflicts)), unit="heights")

    def _compared(self, view: View, ledger: Ledger, targets: set[str]) -> Evidence:
        """Collect the coverage: the targets whose hashes were compared with those of another target."""
        shared, apart = ledger.shared_heights(targets)
        branches = unlinked_branches(ledger, targets)
        tops = sorted(max(shared.get(n, 0), *apart.get(n, ()), 0) for n in targets & ledger.latest.keys())
        alone = f"cannot be compared: it reported no {self.fact} at a height that the others reported"
        nodes: dict[str, NodeEvidence] = {}
        remedy = ""
        for node in view.ran(self):
            if node not in ledger.latest:
                numeric = node in view.memory.series(self.fact)
                nodes[node] = (
                    (Observed.GAP, NO_HASH.format(self.fact)) if numeric else view.lacks(node, self.fact)
                )
            elif len(tops) > 1 and (
                node not in shared or sum(h <= tops[-2] for h in apart.get(node, ())) > MAX_UNSHARED_HEIGHTS
            ):
                nodes[node] = (
                    Observed.GAP,
                    alone + (f" since height {shared[node]}" if node in shared else ""),
                )
                remedy = BY_HEIGHT
            elif (branch := branches.get(node)) and min(
                branch.blocks, branch.rival_blocks
            ) > MAX_UNSHARED_HEIGHTS:
                text = f"shares none of its last {branch.blocks} {self.fact} heights with the highest chain"
                nodes[node], remedy = (Observed.GAP, text), BY_HEIGHT
            else:
                nodes[node] = Observed.MATCH, "has no conflicting hash"
        heights = sum(any(len(by) > 1 for by in hashes.values()) for hashes in ledger.said.values())
        return Evidence(
            summary=f"one hash at each of {len(ledger.said)} heights",
            nodes=nodes,
            coverage=(Coverage(f"{self.fact} heights compared between nodes", heights, minimum=0),),
            caveats=audit_caveats(view, self.fact),
            remedy=remedy,
            distance=0.0,
            unit="heights",
        )


class NeverBack(NodePredicate, name="never_back", short="fact"):
    """Checks monotonicity: ``fact`` never decreased at a target, and no reported block was replaced.

    A node's history is reset when a fault wipes its disk.
    """

    cumulative: ClassVar[bool] = True
    fact: FactField
    """Fact that must not decrease: a number, or a block as ``[height, hash]``."""

    def is_clean(self, view: View) -> bool:
        """Check that the fact never decreased, and no block was replaced, at any node."""
        return self.share == "all" and not view.memory.falls.get(self.fact)

    def examine(self, view: View) -> Evidence:
        """Find each target's first decrease or replaced block in the window."""
        ledger = view.memory.ledgers.get(self.fact)
        reporting = view.memory.series(self.fact).keys() | (ledger.latest if ledger else ())
        nodes = {
            node: (Observed.MATCH, "never went back") if node in reporting else view.lacks(node, self.fact)
            for node in view.ran(self)
        }
        falls = [f for f in view.memory.falls.get(self.fact, ()) if f.t >= view.since and f.node in nodes]
        for fall in reversed(falls):
            nodes[fall.node] = (Observed.MISMATCH, f"{self.fact} {fall.text} at {view.at(fall.t)}")
        return Evidence(
            summary=f"{self.fact} never went back",
            nodes=nodes,
            share=self.share,
            caveats=audit_caveats(view, self.fact),
            distance=float(len(falls)),
            unit="times",
        )


class FreshFinal(NodePredicate, name="fresh_final"):
    """Checks that finality has resumed: each target has finalized a block above every height reported before
    the window opened.
    """

    fact: FactField = "finalized"
    """Fact that gives the last finalized block or its height."""

    def examine(self, view: View) -> Evidence:
        """Compare each target's finalized height with the greatest height at the window's start."""
        base = view.memory.highest(("height", "head", self.fact), view.since)
        if base is None:
            return Evidence(
                gaps=(Gap("no height was known when the window opened", "map height in 'observe'"),)
            )
        behind = 0.0

        def one(node: str) -> NodeEvidence:
            nonlocal behind
            own = view.memory.number(self.fact, node, view.now.t)
            if own is None:
                return view.lacks(node, self.fact)
            behind = max(behind, base + 1 - own)
            text = f"{self.fact} is at {own:g}, newer than {base:g} wanted"
            return (Observed.MATCH if own > base else Observed.MISMATCH), text

        nodes = {n: one(n) for n in self.judged(view)}
        summary = f"{self.fact} is newer than height {base:g}"
        return Evidence(summary=summary, nodes=nodes, share=self.share, distance=behind, unit="heights")
