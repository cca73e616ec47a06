"""The stand-in for a fault on zero nodes. It is no kind of its own that a scenario could name."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import ClassVar

from faults.fault import Chosen, Fault, Pool


class Control(Fault):
    """Injects nothing, and keeps its step's times."""

    kind: ClassVar[str] = "control"
    sides: frozenset[str] | None = frozenset()
    """The side names of the fault that it replaces."""
    whole_side: str = ""
    """The side that has all nodes, if any. The others are empty."""

    def choose(self, pool: Pool) -> Chosen:
        """Select no target."""
        names = sorted({node.zone for node in pool.nodes} if self.sides is None else self.sides)
        return Chosen((), {name: pool.members if name == self.whole_side else () for name in names})

    def side_names(self) -> frozenset[str] | None:
        """Return the sides of the replaced fault, so that references to them stay valid."""
        return self.sides

    def claims(self) -> frozenset[str]:
        """Require no evidence."""
        return frozenset({"undisturbed"})

    def plan_headline(self, format_names: Callable[[Iterable[str]], str]) -> str:
        """State that nothing is injected."""
        return "control: nothing is injected"


class InstantControl(Control):
    """The control of a step without ``for``."""

    momentary: ClassVar[bool] = True
