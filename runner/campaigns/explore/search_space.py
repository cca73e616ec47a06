"""The search space of fault steps, and random schedules generated from it. Pure."""

from __future__ import annotations

import random
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any

from runner.scenario.model import Network

ANY = "any"


@dataclass(frozen=True)
class GeneratedStep:
    """A step template with one option picked for each choice, and a start time in whole seconds."""

    template: int
    picks: tuple[int, ...]
    at_s: int


Schedule = tuple[GeneratedStep, ...]


@dataclass(frozen=True)
class SearchSpace:
    """Step templates in timeline syntax; ``{any: [...]}`` lists alternatives, simplest first."""

    templates: Sequence[Mapping[str, Any]]
    most_steps: int = 3
    spread_s: int = 10
    """The latest start time of a step. Steps overlap at random."""

    def generate(self, rng: random.Random) -> Schedule:
        """Generate a random schedule, sorted by start time."""
        steps = []
        for _ in range(rng.randint(1, self.most_steps)):
            template = rng.randrange(len(self.templates))
            picks = tuple(rng.randrange(len(options)) for options in _choices(self.templates[template]))
            steps.append(GeneratedStep(template, picks, rng.randint(0, self.spread_s)))
        return from_start(steps)

    def timeline(self, schedule: Schedule) -> list[dict[str, Any]]:
        """Convert a schedule to a scenario's ``timeline``."""
        return [
            {"at": f"{step.at_s}s", **_apply_choices(self.templates[step.template], iter(step.picks))}
            for step in schedule
        ]


def upgrades(network: Network) -> list[dict[str, Any]]:
    """Return a permanent upgrade step for each version of each node group."""
    return [
        {"upgrade": {"of": group.name, "pick": {ANY: [1, "minority"]}, "to": version}}
        for group in network.groups
        for version in group.versions
    ]


def from_start(steps: Sequence[GeneratedStep]) -> Schedule:
    """Sort the steps and shift them so that the first starts at 0."""
    first = min((step.at_s for step in steps), default=0)
    return tuple(sorted((replace(s, at_s=s.at_s - first) for s in steps), key=lambda s: s.at_s))


def has_empty_choice(template: Mapping[str, Any]) -> bool:
    """Check whether a step contains an ``any`` without values."""
    return not all(_choices(template))


def _is_choice(value: Any) -> bool:
    return isinstance(value, Mapping) and list(value) == [ANY] and isinstance(value[ANY], list)


def _choices(value: Any) -> Iterator[Sequence[Any]]:
    """Yield the options of every choice in a template, in document order."""
    if _is_choice(value):
        yield value[ANY]
    elif isinstance(value, Mapping):
        for inner in value.values():
            yield from _choices(inner)
    elif isinstance(value, list):
        for inner in value:
            yield from _choices(inner)


def _apply_choices(value: Any, picks: Iterator[int]) -> Any:
    if _is_choice(value):
        return value[ANY][next(picks)]
    if isinstance(value, Mapping):
        return {key: _apply_choices(inner, picks) for key, inner in value.items()}
    return [_apply_choices(inner, picks) for inner in value] if isinstance(value, list) else value
