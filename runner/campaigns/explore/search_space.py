"""The search space of fault steps, and random schedules generated from it. Pure."""

from __future__ import annotations

import random
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from itertools import groupby
from typing import Any, Literal

from faults.fields import parse_duration
from runner.scenario.model import Network
from runner.scenario.timeline.steps import STEP_KEYS

ANY = "any"
AFTER_HEAL_S = (0.1, 0.3, 0.6, 0.9, 1.5)
"""Delays after the end of a fault at which nodes are still reconnecting, replaying logs or catching up."""
AFTER_HEAL_PROBABILITY = 0.45
SAME_VICTIM_PROBABILITY = 0.4
RECOVERY_CRASH_PROBABILITY = 0.6
"""The fraction of the steps just after a heal that crash a recovering node."""
OUTAGE_PROBABILITY = 0.2
"""The fraction of the schedules that begin with a long outage."""
LONGEST_DISK_WAIT_S = 30.0
"""The longest that scaling makes a step wait for a node to sync its files."""
CANDIDATES, MAX_CANDIDATES = 6, 40
"""The random steps among which a guided schedule takes the least tried; more while none is untried."""
AGE_S = 40
"""By this time, Linux has written the files that a node created at its start."""
CRASHES = ("kill", "restart", "power_loss")
_SMALLEST_SIDE = {"halves": "b", "thirds": "c", "minority": "small"}

Role = Literal["", "leader", "follower"]
_FIRST_ROLES: tuple[Role, ...] = ("leader", "leader", "follower", "")
_LATER_ROLES: tuple[Role, ...] = ("leader", "leader", "follower", "", "")


@dataclass(frozen=True)
class GeneratedStep:
    """A step template with one option picked for each choice, and a start time within its round."""

    template: int
    picks: tuple[int, ...]
    at_s: float
    tag: int = 0
    """Part of the step's name. The name seeds the choice of targets, so the tag varies them."""
    role: Role = ""
    """Selects the target by its ``leader`` fact."""
    same_as: int = 0
    """The tag of an earlier step whose target this step shares."""
    victims: tuple[str, ...] = ()
    """The targets in a failed trial, which replace a random ``pick``."""
    round: int = 0
    """Rounds are schedules that run on one network, each after recovery from the previous one."""
    aged: bool = False
    """Whether the step's round waits until the network has run for ``AGE_S``."""
    scale: int = 1
    """Multiplies the step's start time and durations, for a slow network."""
    spares: int = 0
    """The tag of a long outage in progress, whose targets this step does not hit."""
    cue: Literal["", "service", "return"] = ""
    """During that outage, the step waits until the quorum works, or is timed by the outage's end."""
    stretch: int = 1
    """Multiplies only the step's duration."""
    for_s: float = 0.0
    """Replaces the template's duration, unless it is 0."""

    def may_share_target(self, other: GeneratedStep) -> bool:
        """Return whether only the run can show if two steps hit the same node, because of a role."""
        is_same_step = other.tag == self.tag
        shares_target = other.tag == self.same_as or self.tag == other.same_as
        avoids_target = other.tag == self.spares or self.tag == other.spares
        is_settled = is_same_step or shares_target or avoids_target
        return bool(self.role or other.role) and not is_settled


Schedule = tuple[GeneratedStep, ...]
NodesByStep = Mapping[str, Collection[str]]


@dataclass(frozen=True)
class SearchSpace:
    """Step templates in timeline syntax; ``{any: [...]}`` lists alternatives, simplest first."""

    templates: Sequence[Mapping[str, Any]]
    most_steps: int = 3
    spread_s: int = 10
    """The longest delay between the starts of two overlapping steps."""
    election_s: float | None = None
    """How long a step may wait for a leader; None if the nodes report no leader."""
    units: Mapping[str, float] = field(default_factory=dict)
    defaults: frozenset[int] = frozenset()
    """Templates that the user did not request, which the search may postpone or skip."""
    outages: frozenset[int] = frozenset()
    """Templates of long outages, each of which is generated as a schedule of one step."""
    service: Mapping[str, Any] = field(default_factory=dict)
    """The condition that a quorum works during an outage."""
    stretches: dict[str, int] = field(default_factory=dict)
    """The ``stretch`` of new steps by kind, which the search raises for faults that had no effect."""
    recovery_s: float = 0.0
    """How long after the last fault a step goes on waiting, so that a failed recovery is judged."""

    def generate(
        self,
        rng: random.Random,
        without: Collection[int] = (),
        first: int | None = None,
        novelty: Callable[[Schedule], float] | None = None,
    ) -> Schedule:
        """Generate a random schedule, sorted by start time.

        ``without`` has the templates to avoid, and ``first`` that of the first step (default: random).
        ``novelty`` rates a later step together with its predecessor; 1 or more means untried.
        """
        outages = sorted(self.outages.difference(without))
        usable = [n for n in range(len(self.templates)) if n not in without and n not in outages]
        sizes = range(1, self.most_steps + 1)
        # Strongly prefer long schedules: each costs one recovery, so they test more in the same time.
        (size,) = rng.choices(sizes, [n**4 for n in sizes])
        # A tag is part of the step's name, which seeds the choice of its targets.
        first_tag, *later_tags = rng.sample(range(1, 10_000), size)
        if first is not None:
            steps = [self._opening(first, first_tag, rng)]
        else:
            is_outage = outages and (not usable or rng.random() < OUTAGE_PROBABILITY)
            step = self.new_step(rng.choice(outages if is_outage else usable), rng, 0, first_tag)
            steps = [self._aim(step, (), rng, prefers_same_victim=False)]
        for tag in later_tags if usable and steps[0].template not in outages else ():
            previous = steps[-1]
            at_s = self._start_after(previous, rng)
            # A step that follows a heal often crashes the previous victim while it recovers.
            crashes = [n for n in usable if kind_of(self.templates[n]) in CRASHES]
            hits_recovery = (
                at_s > self.end_s(previous) and bool(crashes) and rng.random() < RECOVERY_CRASH_PROBABILITY
            )
            candidates: list[tuple[float, GeneratedStep]] = []
            for _ in range(MAX_CANDIDATES if novelty else 1):
                if len(candidates) >= CANDIDATES and max(rating for rating, _ in candidates) >= 1:
                    break
                step = self.new_step(rng.choice(crashes if hits_recovery else usable), rng, at_s, tag)
                step = self._aim(step, steps, rng, prefers_same_victim=hits_recovery)
                candidates.append((novelty((previous, step)) if novelty else 0, step))
            steps.append(max(candidates, key=lambda candidate: candidate[0])[1])
        return from_start(steps)

    def new_step(self, template: int, rng: random.Random, at_s: float, tag: int) -> GeneratedStep:
        """Generate a step with random options and a random target."""
        step = GeneratedStep(template, self._picks(self.templates[template], rng), at_s, tag)
        # Later steps are timed by this one's end, so it must not outgrow the limit that ``timeline`` applies.
        most = int(LONGEST_DISK_WAIT_S // (self.duration_s(step) or 1))
        return replace(step, stretch=max(1, min(most, self.stretches.get(self.kind(step), 1))))

    def _opening(self, template: int, tag: int, rng: random.Random) -> GeneratedStep:
        """Generate a first step: if possible on the leader, with first options, as random ones are short."""
        random_step = self.new_step(template, rng, 0, tag)
        leader_step = replace(random_step, picks=(0,) * len(random_step.picks), role="leader")
        return (
            leader_step if self.election_s is not None and self.picks_any_node(leader_step) else random_step
        )

    def _picks(self, template: Mapping[str, Any], rng: random.Random) -> tuple[int, ...]:
        """Choose a random option for each ``{any: [...]}`` in a template; return the options' indexes.

        Short durations (``for``) are chosen more often, so that each duration takes up the same total time.
        For example, 2s is five times as likely as 10s.
        """
        picks = []
        for key, value in template.items():
            for options in choices_in({key: value}):  # the whole step may be a choice
                weights = [1 / (self._seconds(option) or 1) for option in options] if key == "for" else None
                (pick,) = rng.choices(range(len(options)), weights)
                picks.append(pick)
        return tuple(picks)

    def _start_after(self, previous: GeneratedStep, rng: random.Random) -> float:
        """Choose a start that overlaps ``previous``, or follows its end while nodes still recover."""
        duration_s = self.duration_s(previous)
        if not duration_s or rng.random() < AFTER_HEAL_PROBABILITY:
            return round(previous.at_s + duration_s + rng.choice(AFTER_HEAL_S), 3)
        return round(previous.at_s + rng.uniform(0.1, 0.7) * min(duration_s, self.spread_s), 1)

    def _aim(
        self,
        step: GeneratedStep,
        earlier: Sequence[GeneratedStep],
        rng: random.Random,
        *,
        prefers_same_victim: bool,
    ) -> GeneratedStep:
        """Aim a step that picks one node at the previous victim or a role, or leave its target random."""
        active = (other for other in earlier if self.end_s(other) >= step.at_s)
        # While a fault of the same kind is active, its victim cannot be chosen.
        if not self.picks_any_node(step) or any(self.kind(other) == self.kind(step) for other in active):
            return step
        has_victim = earlier and self._victim_of(earlier[-1])
        if has_victim and (prefers_same_victim or rng.random() < SAME_VICTIM_PROBABILITY):
            return replace(step, same_as=earlier[-1].tag, role=earlier[-1].role)
        if self.election_s is None:
            return step
        return replace(step, role=rng.choice(_LATER_ROLES if earlier else _FIRST_ROLES))

    def aimed_at_leader(self, schedule: Schedule) -> Schedule:
        """Return a failed trial's schedule with its first victim replaced by "the current leader"."""
        first = schedule[0]
        if self.election_s is None or first.role:
            return schedule
        return self.by_role(schedule, {self.name(first): first.victims})

    def by_role(self, steps: Schedule, leaders: NodesByStep) -> Schedule:
        """Aim each step of a round that hit one node at what that node was: leader, victim or follower.

        ``leaders`` has the nodes that claimed to lead when each step began.
        """
        aimed: list[GeneratedStep] = []
        for step in steps:
            leading = leaders.get(self.name(step), ())
            earlier = next((one for one in aimed if one.role and one.victims == step.victims), None)
            chose_leader = step.role == "leader" and not step.same_as
            if len(step.victims) != 1 or not self.selects_freely(step) or chose_leader:
                aimed.append(step)
            elif earlier:
                aimed.append(replace(step, role=earlier.role, same_as=earlier.tag))
            elif leading:
                aimed.append(replace(step, role="leader" if step.victims[0] in leading else "follower"))
            else:
                aimed.append(step)
        return tuple(aimed)

    def _victim_of(self, step: GeneratedStep) -> dict[str, Any]:
        """Return a node selector with which a later step can hit one of this step's victims again.

        An example is ``{"of": "kill-17"}``, in which a step's name stands for its targets. The result is
        empty unless the step picks its targets at random, or is a partition with a known smallest side.
        """
        if self.selects_freely(step):
            has_one_target = step.role or self.picks_any_node(step)
            return {"of": self.name(step)} if has_one_target else {"of": self.name(step), "pick": 1}
        # The victim of a partition is a node on its smallest side.
        side = _SMALLEST_SIDE.get(str(self.written(step).get("partition")))
        return {"of": f"{self.name(step)}.{side}", "pick": 1} if side else {}

    def picks_any_node(self, step: GeneratedStep) -> bool:
        """Return whether a step targets exactly one node, chosen at random from all nodes."""
        return self.selects_freely(step) and self.written(step)[self.kind(step)]["pick"] == 1

    def selects_freely(self, step: GeneratedStep) -> bool:
        """Return whether a step picks its targets at random, with no node filter and no ``when``."""
        fields = self.written(step)
        fault = fields[self.kind(step)]
        if "when" in fields or not isinstance(fault, Mapping) or "pick" not in fault:
            return False
        return not fault.keys() & {"of", "zone", "host", "label", "participant", "where", "but", "by"}

    def _seconds(self, duration: Any) -> float:
        return 0.0 if duration in (None, "rest") else parse_duration(duration).seconds(self.units)

    def duration_s(self, step: GeneratedStep) -> float:
        """Return a step's duration before scaling; 0 if it has none."""
        return self._seconds(self.written(step).get("for")) * step.stretch

    def end_s(self, step: GeneratedStep) -> float:
        """Return a step's planned end before scaling."""
        return step.at_s + self.duration_s(step)

    def _scaled(self, fields: Mapping[str, Any], scale: int) -> dict[str, Any]:
        """Return the fields of a step, or of its ``flap``, with their durations multiplied by ``scale``."""
        scaled = dict(fields)
        if scale <= 1:
            return scaled
        for key, value in fields.items():
            if key in ("for", "every") and (seconds := self._seconds(value)):
                scaled[key] = f"{seconds * scale:g}s"
            elif key == "flap" and isinstance(value, Mapping):
                scaled[key] = self._scaled(value, scale)
        return scaled

    def written(self, step: GeneratedStep) -> dict[str, Any]:
        """Return a step's template with its choices made."""
        fields = dict(_apply_choices(self.templates[step.template], iter(step.picks)))
        return {**fields, "for": f"{step.for_s:g}s"} if step.for_s else fields

    def kind(self, step: GeneratedStep) -> str:
        """Return the name of a step's fault."""
        return kind_of(self.written(step))

    def kinds(self) -> set[str]:
        """Return the names of all faults in the templates. A template may be a choice of whole steps."""
        return {kind_of(step) for template in self.templates for step in template.get(ANY, [template])}

    def name(self, step: GeneratedStep) -> str:
        """Return a step's name in the timeline."""
        return str(self.written(step).get("name") or f"{self.kind(step)}-{step.tag}")

    def timeline(self, schedule: Schedule, after: Sequence[Mapping[str, Any]] = ()) -> list[dict[str, Any]]:
        """Convert a schedule to a scenario's ``timeline``.

        The schedule may have several rounds, each of which waits for the recovery from the previous one.
        The first comes ``after`` these steps.
        """
        timeline = [*map(dict, after)]
        for round_index, steps in enumerate(rounds_of(schedule)):
            for step in steps:
                start = self._start_fields(step, steps, is_later_round=bool(round_index or after))
                name = {"name": self.name(step)} if step.tag else {}
                fields = self._scaled(self._targeted(step, steps), step.scale * step.stretch)
                if step.stretch > 1 or (step.scale > 1 and "crash_point" in fields):
                    fields["for"] = f"{min(LONGEST_DISK_WAIT_S, self._seconds(fields['for'])):g}s"
                timeline.append({**start, **self._wait_fields(step, steps), **fields, **name})
        return timeline

    def _start_fields(self, step: GeneratedStep, steps: Schedule, *, is_later_round: bool) -> dict[str, Any]:
        """Return a step's ``at``, relative to the last earlier step that waits an unknown time."""
        earlier = steps[: steps.index(step)]
        if step.cue == "return":
            earlier = earlier[:1]
        elif after_heal := self._after_heal(step, steps):
            return {"at": after_heal}
        anchors = [other for other in earlier if other.cue != "return" and self._wait_fields(other, steps)]
        if earlier and (anchors or is_later_round or earlier[0].role):
            anchor = anchors[-1] if anchors else earlier[0]
            return {"at": f"{self.name(anchor)} + {round(step.at_s - anchor.at_s, 3) * step.scale:g}s"}
        warm_up_s = AGE_S if step.aged else 0
        at = f"{step.at_s * step.scale + warm_up_s:g}s"
        return {"at": at, "after_recovery": True} if is_later_round else {"at": at}

    def _wait_fields(self, step: GeneratedStep, steps: Schedule) -> dict[str, Any]:
        """Return the ``when`` and ``within`` of a step that waits for a leader, or for a working quorum."""
        outage = _step_with_tag(step.spares, steps)
        conditions: list[Mapping[str, Any]] = []
        if outage and step.cue == "service" and self.service:
            conditions.append(self.service)
        if step.role and not _step_with_tag(step.same_as, steps):
            conditions.append({"is": "leader", "share": "any", **self._but_deposed(step, outage)})
        if not conditions:
            return {}
        within_s = (self.election_s or self.recovery_s) + max(map(self.end_s, steps)) * step.scale
        return {"when": conditions if conditions[1:] else conditions[0], "within": f"{within_s:.0f}s"}

    def _but_deposed(self, step: GeneratedStep, outage: GeneratedStep | None) -> dict[str, str]:
        """Return the ``but`` that excludes an outage's isolated nodes, which may still claim to lead.

        Waits can push a late step beyond the outage's end, when one of them may be the only leader.
        """
        if not outage or self.kind(outage) != "isolate" or step.at_s > self.end_s(outage) / 2:
            return {}
        return {"but": self.name(outage)}

    def _after_heal(self, step: GeneratedStep, steps: Schedule) -> str:
        """Return a step's start as ``end of OTHER + 0.3s`` if it follows the heal of one of ``steps``.

        A step follows a heal if it starts later by exactly one of the delays ``AFTER_HEAL_S``. Otherwise
        return "".
        """
        for other in reversed(steps):
            delay_s = round(step.at_s - self.end_s(other), 3)
            # Only a step with just a duration and a fault ends exactly at ``_end_s``.
            is_plain = self.written(other).keys() == {"for", self.kind(other)}
            has_name = bool(other.tag)
            has_duration = self.end_s(other) > other.at_s
            if has_name and is_plain and has_duration and delay_s in AFTER_HEAL_S:
                return f"end of {self.name(other)} + {delay_s * step.scale:g}s"
        return ""

    def _targeted(self, step: GeneratedStep, steps: Schedule) -> dict[str, Any]:
        """Return a step's timeline fields, with a selector for the target that the search chose."""
        fields, kind = self.written(step), self.kind(step)
        fault, outage = fields.get(kind), _step_with_tag(step.spares, steps)
        if not isinstance(fault, Mapping):
            return fields
        spared = {"but": self.name(outage)} if outage and "but" not in fault else {}
        if "pick" not in fault or "where" in fault:
            return {**fields, kind: {**fault, **spared}}
        without_pick = {key: value for key, value in fault.items() if key != "pick"}
        source = _step_with_tag(step.same_as, steps)
        if source and (victim := self._victim_of(source)):
            return {**fields, kind: {**without_pick, **victim}}
        if step.role == "leader":
            return {
                **fields,
                kind: {**fault, "pick": 1, "where": "leader", **self._but_deposed(step, outage)},
            }
        if step.role:
            return {**fields, kind: {**fault, "pick": 1, "where": {"not": "leader"}, **spared}}
        # On a fresh network, an outage of a role may hit one of the former victims.
        if step.victims and "repeat" not in fields and not (outage and outage.role):
            victims = step.victims[:1] if fault["pick"] == 1 else step.victims
            return {**fields, kind: {**without_pick, "of": list(victims)}}
        return {**fields, kind: {**fault, **spared}}


def kind_of(step: Mapping[str, Any]) -> str:
    """Return the fault of a step in timeline syntax, or "" if it has none."""
    return next((key for key in step if key not in STEP_KEYS), "")


def rounds_of(schedule: Schedule) -> list[Schedule]:
    """Split a schedule into its rounds."""
    return [tuple(steps) for _, steps in groupby(schedule, lambda step: step.round)]


def keeping(schedule: Schedule, is_kept: Callable[[GeneratedStep], bool]) -> Schedule:
    """Return some of the steps. A removed step's wait for the quorum passes to the next in its outage."""
    kept: list[GeneratedStep] = []
    waiting_in = None
    for step in schedule:
        if is_kept(step):
            kept.append(replace(step, cue=step.cue or "service") if step.spares == waiting_in else step)
            waiting_in = None
        elif step.cue == "service":
            waiting_in = step.spares
    return tuple(kept)


def is_aged(schedule: Schedule) -> bool:
    """Return whether a schedule needs volumes whose start-up files have reached the disk."""
    return any(step.aged for step in schedule)


def in_rounds(schedules: Sequence[Schedule]) -> Schedule:
    """Join schedules into one that runs them in turn."""
    return tuple(replace(step, round=number) for number, steps in enumerate(schedules) for step in steps)


def upgrades(network: Network) -> list[dict[str, Any]]:
    """Return a permanent upgrade step for each version of each node group."""
    return [
        {"upgrade": {"of": group.name, "pick": {ANY: [1, "minority"]}, "to": version}}
        for group in network.groups
        for version in group.versions
    ]


def from_start(steps: Sequence[GeneratedStep]) -> Schedule:
    """Sort the steps and shift them so that the first starts at 0."""
    earliest_s = min((step.at_s for step in steps), default=0)
    shifted = [replace(step, at_s=round(step.at_s - earliest_s, 3)) for step in steps]
    return tuple(sorted(shifted, key=lambda step: step.at_s))


def _step_with_tag(tag: int, steps: Schedule) -> GeneratedStep | None:
    """Return the step with this tag, or None. The tag 0 refers to no step."""
    return next((step for step in steps if step.tag == tag), None) if tag else None


def has_empty_choice(template: Mapping[str, Any]) -> bool:
    """Check whether a step contains an ``any`` without values."""
    return not all(choices_in(template))


def _is_choice(value: Any) -> bool:
    return isinstance(value, Mapping) and list(value) == [ANY] and isinstance(value[ANY], list)


def choices_in(value: Any) -> Iterator[Sequence[Any]]:
    """Yield the options of every choice in a template, in document order."""
    if _is_choice(value):
        yield value[ANY]
    elif isinstance(value, Mapping):
        for inner in value.values():
            yield from choices_in(inner)
    elif isinstance(value, list):
        for inner in value:
            yield from choices_in(inner)


def _apply_choices(value: Any, picks: Iterator[int]) -> Any:
    """Replace each ``{any: [...]}`` in a template by the option at the next index from ``picks``."""
    if _is_choice(value):
        return value[ANY][next(picks)]
    if isinstance(value, Mapping):
        return {key: _apply_choices(inner, picks) for key, inner in value.items()}
    return [_apply_choices(inner, picks) for inner in value] if isinstance(value, list) else value
