"""A devnet node with a defect that is switched on for a time. It shares no code with the planting."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

from runner.devnet.core import Core
from runner.devnet.events import Action, Event, Now, Unanswered
from runner.devnet.frames import Block

WHOLE_NETWORK = ("halt", "refused_writes")


@dataclass
class Switch:
    """A defect of one node, or of all, in ``[start, end)``."""

    defect: str = ""
    node: str = ""
    start: float = 0.0
    end: float = 0.0
    victim: Any = None
    """The time, height or key that a single event has hit."""


def defective(switch: Switch, clock: Callable[[], float]) -> type[Core]:
    """Return the class of the nodes of a network that has this switch."""

    class Defective(Core):
        def is_affected(self, defect: str) -> bool:
            is_here = defect in WHOLE_NETWORK or self.config.name[1:] == switch.node[1:]
            return switch.defect == defect and is_here

        def has(self, defect: str) -> bool:
            return self.is_affected(defect) and switch.start <= clock() < switch.end

        def handle(self, now: Now, event: Event) -> list[Action]:
            if self.has("crash") and switch.victim is None:
                switch.victim = clock()
                raise RuntimeError("a defect")
            if self.has("lost_connections"):
                for link in list(self.links.values()):
                    self.drop(link, now)
            return super().handle(now, event)

        def missing(self, now: Now) -> list[str]:
            return [] if self.has("lost_connections") else super().missing(now)

        def propose(self, now: Now, phase: float) -> None:
            if not self.has("halt"):
                super().propose(now, phase)

        def accept(self, block: Block, sender: str, now: Now, *, synced: bool = False) -> bool:
            if self.has("stuck_node") or (self.has("fork") and block.proposer != self.config.number):
                return False
            return super().accept(block, sender, now, synced=synced)

        def has_room(self) -> bool:
            return not self.has("refused_writes") and super().has_room()

        def facts(self, now: Now) -> dict[str, Any]:
            if self.has("silence"):
                raise Unanswered
            facts = super().facts(now)
            if self.has("conflict") and switch.victim is None:
                switch.victim = self.ledger.finalized.height + 1
            if self.is_affected("conflict"):  # the stored block is corrupt
                facts["recent"] = [[h, "bad" if h == switch.victim else name] for h, name in facts["recent"]]
            if self.has("rollback"):
                facts["recent"] = facts["recent"][:-4] or facts["recent"][:1]
            return facts | {"finalized": facts["recent"][-1]}

        def block_facts(self, height: int) -> dict[str, Any] | None:
            block = super().block_facts(height)
            if block and self.is_affected("lost_write"):
                block["transactions"] = [key for key in block["transactions"] if key != switch.victim]
            return block

    return Defective
