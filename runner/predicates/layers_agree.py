"""The ``layers_agree`` predicate: a participant's execution client follows its beacon node."""

from __future__ import annotations

from collections.abc import Sequence
from itertools import islice
from typing import TYPE_CHECKING, Annotated

from pydantic import Field

from runner.predicates import observations
from runner.predicates.evidence import Evidence, Needs, NodeEvidence, Observed
from runner.predicates.hashes import canonical
from runner.predicates.layer_split import worst
from runner.predicates.node_predicate import NodePredicate
from runner.predicates.slot_chain import HEAD, PARENT, SlotChains

if TYPE_CHECKING:
    from runner.predicates.view import View

BEACON_PARENT = "beacon_parent"
REMEDY = f"declare 'participants', with clients that report {PARENT} and {BEACON_PARENT}"


class LayersAgree(NodePredicate, name="layers_agree"):
    """Checks that the head of each participant's execution client belongs to the head of its beacon node.

    The fact ``beacon_parent`` of the execution client (since Deneb) is compared with the ``parent`` of the
    beacon blocks. Selecting one client selects its whole participant. A participant is exempt while a fault
    has stopped either client. ``share`` counts participants.

    The network must declare ``participants``. If the two clients are on different blocks with the same
    parent, the check detects the mismatch only one block later. The check also passes if both clients have
    halted, so combine it with ``progress``.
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
        """Check, for each participant that has a target, that its beacon node and execution client agree.

        The outcome of a comparison is recorded for both clients.
        """
        nodes: dict[str, NodeEvidence] = {}
        targets_with_partners = view.roster.participants.whole(view.targets(self))
        for clients in view.roster.participants.split(targets_with_partners):
            self._examine_participant(view, clients, nodes)
        if self.share != "all":
            # ``share`` is a fraction of participants. Let each one's first client carry its worst outcome.
            participants = view.roster.participants.split(nodes)
            nodes = {clients[0]: worst(nodes[node] for node in clients) for clients in participants}
        return Evidence(summary="both layers agree", nodes=nodes, share=self.share, remedy=REMEDY)

    def _examine_participant(
        self, view: View, clients: Sequence[str], nodes: dict[str, NodeEvidence]
    ) -> None:
        """Compare each running beacon node of one participant with each of its running execution clients.

        ``nodes`` collects the results: each client gets the worst outcome of its comparisons. If the
        participant lacks one of the two kinds of client, nothing can be compared, and its running clients get
        a gap.
        """
        layers = view.memory.layers
        beacons = [client for client in clients if layers.of(client).provides(PARENT)]
        executions = [client for client in clients if layers.of(client).provides(BEACON_PARENT)]
        if not beacons or not executions:
            missing_fact = BEACON_PARENT if beacons else PARENT
            for client in filter(view.is_running, clients):
                nodes[client] = (Observed.GAP, f"has no partner that reports {missing_fact}")
        for beacon in filter(view.is_running, beacons):
            for execution in filter(view.is_running, executions):
                outcome = self._compare(view, beacon, execution)
                for node in (beacon, execution):
                    earlier_outcome = nodes.get(node, outcome)
                    nodes[node] = worst((earlier_outcome, outcome))

    def _compare(self, view: View, beacon: str, execution: str) -> NodeEvidence:
        """Check that an execution client's head block is part of one of its beacon node's latest blocks.

        Each execution block is contained in a beacon block, and names that block's parent
        (``beacon_parent``). For example, if the beacon chain ends in A, B, C, the execution block in C names
        B. The execution client may be up to ``lag`` blocks behind the beacon node, or one block ahead.
        """
        # Both clients must have reported their head and its parent fact.
        for node, fact in ((beacon, PARENT), (execution, BEACON_PARENT)):
            gap = observations.unobserved(view, (HEAD, fact)).get(node)
            if gap or view.fact(node, fact) is None:
                outcome, text = gap or view.lacks(node, fact)
                return (
                    Observed.PENDING if outcome is Observed.PENDING else Observed.GAP,
                    f"needs {node}, which {text}",
                )
        beacon_parent = canonical(str(view.fact(execution, BEACON_PARENT)))
        chains = SlotChains(view.of_layer(beacon).memory)
        # The beacon node's head, and up to ``lag`` blocks below it.
        blocks = [link.block for link in islice(chains.walk(beacon, lowest=0), self.lag + 1)]
        is_one_block_ahead = bool(blocks) and beacon_parent == blocks[0].root
        if is_one_block_ahead or any(beacon_parent == block.parent for block in blocks):
            return Observed.MATCH, "agrees with its partner"
        if not blocks or any(block.parent is None for block in blocks):
            return Observed.GAP, f"cannot be compared: the last blocks of {beacon} were not observed"
        height = view.fact(execution, "height")
        text = f"block {height} of {execution} does not belong to slot {blocks[0].slot} of {beacon}"
        return Observed.MISMATCH, text
