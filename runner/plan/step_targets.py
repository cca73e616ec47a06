"""Resolution of the selectors ``STEP`` and ``STEP.SIDE`` to another step's targets. Pure."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping, Sequence

from faults.fault import ChoiceError, Undecided
from runner.plan.model import OccurrenceIndex, PlannedOccurrence


class StepTargets(Mapping[str, tuple[str, ...]]):
    """The targets of other steps, by selector.

    A step name resolves to its latest occurrence started by ``at_s``, or to its first if none has started.
    The name of the step that is ``asking`` resolves to ``own``, the targets of its previous occurrence.
    """

    def __init__(
        self,
        steps: Collection[str],
        occurrences: OccurrenceIndex,
        asking: str,
        at_s: float,
        own: tuple[str, ...] = (),
    ) -> None:
        self._steps = steps
        self._occurrences = occurrences
        self._requester = asking
        self._at_s = at_s
        self._own = own

    def __contains__(self, word: object) -> bool:
        """Return whether the selector ``word`` (as in ``STEP.SIDE``) names a step."""
        if not isinstance(word, str):
            return False
        step, _, _ = word.partition(".")
        return step in self._steps

    def __iter__(self) -> Iterator[str]:
        return iter(self._steps)

    def __len__(self) -> int:
        return len(self._steps)

    def __getitem__(self, word: str) -> tuple[str, ...]:
        """Return the nodes that a selector names: ``STEP``, ``STEP.N``, ``STEP.SIDE`` or ``STEP.N.SIDE``.

        ``N`` is an occurrence's number. Without it, the latest occurrence that has started is meant, or else
        the first. ``SIDE`` is a named subset of the targets, such as a side of a partition. Raises Undecided
        if the targets have not been chosen yet, and ChoiceError if the occurrence or side does not exist.
        """
        step, *suffixes = word.split(".")
        if step == self._requester:
            return self._own
        number = suffixes.pop(0) if suffixes and suffixes[0].isdigit() else None
        occurrences = self._candidates(word, step, number)
        started = [occurrence for occurrence in occurrences if occurrence.start_s <= self._at_s]
        chosen = (started[-1] if started else occurrences[0]).chosen
        if not suffixes:
            return chosen.targets
        side = ".".join(suffixes)
        if side not in chosen.sides:
            sides = ", ".join(chosen.sides) or "none"
            raise ChoiceError(f"'{word}': step {step} has no side '{side}' (its sides: {sides})")
        return chosen.sides[side]

    def _candidates(self, selector: str, step: str, number: str | None) -> Sequence[PlannedOccurrence]:
        """Return the step's occurrence with this ``number``, or all its occurrences if ``number`` is None.

        Raises Undecided if the ``selector`` may mean an occurrence whose targets have not been chosen yet,
        and ChoiceError if no occurrence has the number.
        """
        occurrences = self._occurrences.by_name(step)
        if not occurrences:
            raise Undecided(selector)
        # A repeating step may have a next occurrence whose targets are chosen only at run time.
        next_draw = self._occurrences.next_draws.get(step)
        if number is None:
            if next_draw and next_draw.at_s <= self._at_s:
                raise Undecided(selector)
            return occurrences
        numbered = [occurrence for occurrence in occurrences if occurrence.name == f"{step}.{number}"]
        if numbered:
            return numbered
        if next_draw:
            raise Undecided(selector)
        raise ChoiceError(f"'{selector}': the step has no such occurrence")
