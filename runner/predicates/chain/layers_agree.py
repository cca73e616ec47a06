"""The ``layers_agree`` predicate: a participant's execution client follows its beacon node.

If the blocks between two clients' polls were not observed, it is violated only if one client kept its head
while the other passed more than ``lag`` + 1 blocks. Otherwise it is unknown.
"""

from __future__ import annotations

from collections.abc import Sequence
from itertools import permutations, product
from typing import TYPE_CHECKING, Annotated, Literal

from pydantic import Field

from runner.evidence.decision import observations
from runner.evidence.decision.layer_split import worst
from runner.evidence.decision.time_alignment import current_from, polled_at
from runner.evidence.finality.blocks.hashes import canonical
from runner.evidence.findings.evidence import Evidence, Needs, NodeEvidence, Observed
from runner.predicates.chain.slot_chain import HEAD, PARENT, Block, SlotChains
from runner.predicates.node_predicate import NodePredicate

if TYPE_CHECKING:
    from runner.evidence.decision.view import View

BEACON_PARENT = "beacon_parent"
REMEDY = f"declare 'participants', with clients that report {PARENT} and {BEACON_PARENT}"
AGREES = Observed.MATCH, "agrees with its partner"


class LayersAgree(NodePredicate, name="layers_agree"):
    """Checks that the head of each participant's execution client belongs to the head of its beacon node.

    The fact ``beacon_parent`` of the execution client (since Deneb) is compared with the ``parent`` of the
    beacon blocks. Selecting one client selects its whole participant. A participant is exempt while a fault
    has stopped either client. ``share`` counts participants.

    The network must declare ``participants``. If the two clients are on different blocks with the same
    parent, the check detects the mismatch only one block later. The check also passes if both clients have
    halted, so combine it with ``progress``. Clients that are polled at different times are compared as of
    the older response.
    """

    exempts_layers = True
    lag: Annotated[int, Field(ge=0)] = 1
    """Number of blocks by which the execution client may be behind. It may also be one block ahead."""

    def declared_facts(self) -> tuple[str, ...]:
        """Return the facts that link the two layers."""
        return HEAD, PARENT, BEACON_PARENT

    def needs(self) -> Needs:
        """Return the observations needed: the present head of both clients."""
        return Needs((HEAD,))

    def examine(self, view: View) -> Evidence:
        """Check, for each participant that has a target, that its beacon node and execution client agree."""
        nodes: dict[str, NodeEvidence] = {}
        targets_with_partners = view.roster.participants.whole(view.targets(self))
        for clients in view.roster.participants.split(targets_with_partners):
            self._examine_participant(view, clients, nodes)
        if self.share != "all":
            # ``share`` counts participants, so only the client with the worst outcome stands for each.
            by_participant = (
                (clients, worst(nodes[node] for node in clients))
                for clients in view.roster.participants.split(nodes)
            )
            nodes = {
                next(node for node in clients if nodes[node] == outcome): outcome
                for clients, outcome in by_participant
            }
        return Evidence(summary="both layers agree", nodes=nodes, share=self.share, remedy=REMEDY)

    def _examine_participant(
        self, view: View, clients: Sequence[str], nodes: dict[str, NodeEvidence]
    ) -> None:
        """Add the worst outcome of each running client's comparisons to ``nodes``."""
        layers = view.memory.layers
        beacons = [client for client in clients if layers.of(client).provides(PARENT)]
        executions = [client for client in clients if layers.of(client).provides(BEACON_PARENT)]
        if not beacons or not executions:
            missing_fact = BEACON_PARENT if beacons else PARENT
            for client in filter(view.is_running, clients):
                nodes[client] = (Observed.GAP, f"has no partner that reports {missing_fact}")
        for beacon, execution in product(
            filter(view.is_running, beacons), filter(view.is_running, executions)
        ):
            for node, outcome in self._compare(view, beacon, execution).items():
                nodes[node] = worst((nodes.get(node, outcome), outcome))

    def _compare(self, view: View, beacon: str, execution: str) -> dict[str, NodeEvidence]:
        """Compare two clients as of the older of their responses."""
        for node, fact in ((beacon, PARENT), (execution, BEACON_PARENT)):
            gap = observations.unobserved(view, (HEAD, fact)).get(node)
            if gap or view.fact(node, fact) is None:
                outcome, text = gap or view.lacks(node, fact)
                outcome = Observed.PENDING if outcome is Observed.PENDING else Observed.GAP
                return dict.fromkeys((beacon, execution), (outcome, f"needs {node}, which {text}"))
        memory, now = view.of_layer(beacon).memory, view.now.t
        facts = {beacon: HEAD, execution: BEACON_PARENT}
        polled = {node: polled_at(memory, node, fact, now) for node, fact in facts.items()}
        older, newer = sorted(polled, key=polled.__getitem__)
        chains = SlotChains(memory)
        heads, parents = [chains.tip(beacon)], [view.fact(execution, BEACON_PARENT)]
        is_simultaneous = polled[newer] - polled[older] <= view.sample_s / 2
        before, is_exact = now, True
        if not is_simultaneous:
            # Take the newer client's responses from just before and just after the older one.
            before = polled[older] + view.sample_s / 2
            arrived = current_from(memory, older, facts[older], polled[older] - view.sample_s / 2)
            after = min(now, current_from(memory, newer, facts[newer], max(before, arrived)))
            is_exact = polled_at(memory, newer, facts[newer], before) >= polled[older] - view.sample_s / 2
            if newer == beacon:
                heads = [chains.head_at(beacon, t) for t in (before, after + view.sample_s / 2)]
            else:
                series = view.of_layer(execution).memory.texts.get(BEACON_PARENT, {}).get(execution)
                parents = [series.at(t) if series else None for t in (before, after + view.sample_s / 2)]
        relations = [self._relation(chains, beacon, *pair) for pair in set(product(heads, parents))]
        if "agrees" in relations:
            return dict.fromkeys(facts, AGREES)
        # Between two polls, a client that moved on may have been at a block that neither poll shows.
        is_certain = is_exact or len(relations) == 1 or set(relations) in ({"behind"}, {"ahead"})
        is_unknown = "unknown" in relations or not is_certain
        if heads[0] is None or (is_unknown and not self._one_is_stuck(view, chains, beacon, execution)):
            text = f"cannot be compared: the blocks of {beacon} were not observed when {execution} was polled"
            return dict.fromkeys(facts, (Observed.GAP, text))
        height = view.of_layer(execution).memory.number(HEAD, execution, now if newer == beacon else before)
        text = f"block {height or 0:.0f} of {execution} does not belong to slot {heads[0].slot} of {beacon}"
        # A failure is dated by the polls of the nodes that fail.
        return {
            newer: (Observed.MISMATCH, text) if is_simultaneous else AGREES,
            older: (Observed.MISMATCH, text),
        }

    def _one_is_stuck(self, view: View, chains: SlotChains, beacon: str, execution: str) -> bool:
        """Return whether one client kept its head while the other passed more blocks than ``lag`` allows."""
        memories = {node: view.of_layer(node).memory for node in (beacon, execution)}
        for stuck, other in permutations(memories):
            heights = memories[stuck].series(HEAD).get(stuck)
            if heights is None:
                continue
            # Take the other client's responses from between the first and last poll that showed this head.
            first = current_from(memories[other], other, HEAD, heights.unchanged_since())
            last = polled_at(memories[stuck], stuck, HEAD, view.now.t)
            if first >= last:
                continue
            if other == execution:
                low, high = (memories[other].number(HEAD, other, t) for t in (first, last))
                if low is not None and high is not None and high - low > self.lag + 1:
                    return True
            else:
                base, head = (chains.head_at(beacon, t) for t in (first, last))
                if base and self._relation(chains, beacon, head, base.root) == "behind":
                    return True
        return False

    def _relation(
        self, chains: SlotChains, beacon: str, head: Block | None, beacon_parent: object
    ) -> Literal["agrees", "behind", "ahead", "apart", "unknown"]:
        """Locate an execution block on the beacon chain that ends in ``head``.

        If that chain ends in A, B, C, the execution block in C names B, and the next one names C.
        """
        if head is None or beacon_parent is None:
            return "unknown"
        wanted = canonical(str(beacon_parent))
        roots: list[str] = []
        unbroken = 0  # how many of the roots are known to follow each other
        for block, _ in chains.walk(beacon, head):
            is_linked = len(roots) == unbroken and roots[-1:] in ([], [block.root])
            roots += [root for root in (block.root, block.parent) if root and root not in roots[-1:]]
            unbroken = len(roots) if is_linked else unbroken
            if wanted in roots[-2:]:
                break
        if wanted not in roots:
            if any(wanted in (block.root, block.parent) for block in chains.above(head.slot)):
                return "ahead"
            return "apart" if unbroken > self.lag + 1 else "unknown"
        depth = roots.index(wanted)
        return "behind" if depth > self.lag + 1 else "agrees" if depth < unbroken else "unknown"
