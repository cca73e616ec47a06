"""Resolution of the selectors ``STEP`` and ``STEP.SIDE`` to another step's targets. Pure."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping

from faults.fault import ChoiceError, Undecided
from runner.plan.model import OccurrenceIndex


class StepTargets(Mapping[str, tuple[str, ...]]):
    """The targets of other steps, by selector.

    A step name resolves to its latest trial started by ``at_s``, or to its first if none has started.
    """

    def __init__(
        self, steps: Collection[str], occurrences: OccurrenceIndex, asking: str, at_s: float
    ) -> None:
        self._steps, self._occurrences, self._requester, self._at_s = steps, occurrences, asking, at_s

    def __contains__(self, word: object) -> bool:
        step = word.partition(".")[0] if isinstance(word, str) else self._requester
        return step != self._requester and step in self._steps

    def __iter__(self) -> Iterator[str]:
        return (step for step in self._steps if step != self._requester)

    def __len__(self) -> int:
        return len(self._steps) - (self._requester in self._steps)

    def __getitem__(self, word: str) -> tuple[str, ...]:
        step, *rest = word.split(".")
        occurrences = self._occurrences.by_name(step)
        if not occurrences:
            raise Undecided(word)
        coming = self._occurrences.next_draws.get(step)
        if rest and rest[0].isdigit():
            occurrences = [t for t in occurrences if t.name == f"{step}.{rest[0]}"]
            rest = rest[1:]
            if coming and not occurrences:
                raise Undecided(word)
        elif coming and coming.at_s <= self._at_s:
            raise Undecided(word)
        if not occurrences:
            raise ChoiceError(f"'{word}': the step has no such occurrence")
        begun = [t for t in occurrences if t.start_s <= self._at_s]
        chosen = (begun[-1] if begun else occurrences[0]).chosen
        if not rest:
            return chosen.targets
        side = ".".join(rest)
        if side not in chosen.sides:
            sides = ", ".join(chosen.sides) or "none"
            raise ChoiceError(f"'{word}': step {step} has no side '{side}' (its sides: {sides})")
        return chosen.sides[side]
