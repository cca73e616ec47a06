"""Generates schedules within a budget, and groups them into trials that share a warm network."""

from __future__ import annotations

import math
import random
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, replace

from runner.campaigns.explore import outages
from runner.campaigns.explore.checks import whole_run_waivers
from runner.campaigns.explore.documents import plan_timeline
from runner.campaigns.explore.findings import Coverage
from runner.campaigns.explore.hazards import (
    cuts_power,
    hazardous_defaults,
    hazards,
    label_of,
    power_loss_defaults,
)
from runner.campaigns.explore.masking import futile_step, masked_step
from runner.campaigns.explore.operations import membership_changes
from runner.campaigns.explore.orderings import planned_orderings
from runner.campaigns.explore.pace import Pace
from runner.campaigns.explore.search_space import AGE_S, Schedule, SearchSpace, in_rounds, is_aged, kind_of
from runner.campaigns.explore.successions import is_succession, succession
from runner.campaigns.explore.trials import SearchError
from runner.plan.changes import phases
from runner.plan.model import Plan
from runner.scenario.model import Scenario

MAX_GENERATION_ATTEMPTS = 200
"""The search gives up after this many consecutive duplicate or unplannable schedules."""
GUIDED_ATTEMPTS = 8
"""Later attempts are not guided, because the untried steps may be those that cannot be planned."""
NEW_KIND_WEIGHT = 4
"""How many untried orderings an untried kind of fault is worth."""
MAX_OUTAGE_STEPS = 32
SUCCESSION_EVERY = 6
"""One in so many schedules is a succession, if the quorum can spare two nodes."""
TRIAL_S = 180.0
"""A trial takes no further schedule once its faults last this long, before they are scaled."""
FIRST_TRIAL = 4
"""Schedules in the first trial. Trials grow from there, since a short one is quicker to shrink."""
UNTRIED_PROBABILITY = 0.9
"""How often a schedule starts with a fault that has not started one. Below 1, as it may be unplannable."""
TYPICAL_SCHEDULE_S = 15.0
"""Sizes the last trials of a time budget."""
POWER_LOSS_FROM = 1 / 3
"""The part of the budget spent before default power losses, which hide other bugs if nodes sync lazily."""
KIND_PROBABILITY = 0.6
"""How often a trial uses a kind of fault. Leaving some out lets the others repeat and combine."""
REPEAT_PROBABILITY = 0.2
"""How often a trial uses a template that would probably repeat a finding."""
AGED_PROBABILITY = 0.75
"""How often a trial has its power losses after the start-up files are written, to test log recovery."""
HAZARDS_FROM = {"full disk": 1 / 2, "disk wipe": 3 / 4}
"""The part of the budget spent before each default fault that a system need not survive."""


@dataclass(frozen=True)
class Budget:
    """Limits on the number of schedules and on the time, and the clock that measures it."""

    schedules: int | None
    seconds: float | None
    now: Callable[[], float]

    def left_s(self) -> float:
        """Return the remaining time, which is infinite without a time limit."""
        return math.inf if self.seconds is None else self.seconds - self.now()

    def left(self, used: int, scale: float = 1) -> float:
        """Estimate how many more schedules fit after ``used``, if durations are multiplied by ``scale``."""
        by_time = self.left_s() / (TYPICAL_SCHEDULE_S * scale)
        return min(by_time, math.inf if self.schedules is None else self.schedules - used)

    def spent(self, used: int, ahead_s: float = 0) -> float:
        """Return the fraction of the schedules or of the time that is spent ``ahead_s`` from now."""
        return max(used / (self.schedules or math.inf), (self.now() + ahead_s) / (self.seconds or math.inf))


class ScheduleQueue:
    """The source of a search's distinct, plannable random schedules."""

    def __init__(
        self, scenario: Scenario, space: SearchSpace, seed: int, budget: Budget, pace: Pace | None = None
    ) -> None:
        self._pace = pace or Pace()
        self._scenario, self._space, self._seed, self._budget = scenario, space, seed, budget
        self._rng = random.Random(seed)
        self._succession_rng = random.Random(f"{seed}/successions")
        """Successions depend on measured times, which must not change a seed's other schedules."""
        self._seen: set[str] = set()
        """The fingerprints of the schedules generated so far."""
        self._returned: list[Schedule] = []
        """Schedules that were queued again, because their trial did not run them."""
        self._final: set[Schedule] = set()
        """Schedules with a lasting effect, after which a network is not reused."""
        self._used = 0
        """The number of schedules that count against the budget."""
        self._untried = set(range(len(space.templates)))
        """The step templates, by index, that have not started a schedule yet."""
        self.excluded: set[int] = set()
        """Templates that are no longer used."""
        self.rare: set[int] = set()
        """Templates that few trials use."""
        self._ages_volumes = False
        """Whether the power losses of the current trial wait for an aged network."""
        self._left_out: set[int] = set()
        """Templates that the current trial does not use."""
        self.uses: Counter[str] = Counter()
        """How often each ordering, kind and variant of a fault was drawn, plus how often it was verified."""
        self.schedule_s = 0.0
        """The measured time per schedule, with its share of the trial's start and end."""
        self._overdue: set[int] = set()
        """Templates that an earlier search never reached, which are not postponed again."""

    def continue_from(self, coverage: Coverage, trials: int) -> None:
        """Draw other schedules than the earlier ``trials``, and first those that their coverage lacks."""
        self._rng = random.Random(f"{self._seed}/{trials}")
        self._succession_rng = random.Random(f"{self._seed}/{trials}/successions")
        ran = {*coverage.ran, *coverage.faults}
        self.uses.update({**coverage.orderings, **dict.fromkeys(ran, NEW_KIND_WEIGHT)})
        self._overdue = {n for n, step in enumerate(self._space.templates) if label_of(step) not in ran}
        self._untried = self._overdue | self._space.outages

    def _slowness(self) -> float:
        return max(self._pace.scale(), self.schedule_s / TYPICAL_SCHEDULE_S)

    def trials(self, per_network: int, jobs: int) -> Iterator[Schedule]:
        """Yield the fault schedule of each trial, until the budget or the search space is exhausted.

        To save start-up time, a trial joins up to ``per_network`` random schedules and runs them one after
        another on the same network. These are its *rounds*. ``jobs`` is the number of parallel trials, among
        which the budget is divided.
        """
        max_rounds = min(per_network, (self._budget.schedules or math.inf) / jobs)
        if any("at" in template for template in self._space.templates):
            max_rounds = 1  # a fixed start time counts from the start of the trial
        while True:
            # A search with the default faults varies its trials: each leaves out some kinds of fault.
            self._left_out = self._random_subset() if self._space.defaults else set()
            # In most trials, power losses wait until the nodes' start-up files have reached the disk.
            self._ages_volumes = bool(self._space.defaults) and self._rng.random() < AGED_PROBABILITY
            # Trials start short, because a short one is quicker to shrink, and grow with the schedules used.
            growing_size = FIRST_TRIAL + self._used
            affordable = self._budget.left(self._used, self._slowness())
            rounds = self._fill_trial(min(max_rounds, growing_size, affordable))
            if not rounds:
                return
            yield in_rounds([self._scaled(steps) for steps in self._ordered(rounds)])

    def _ordered(self, rounds: Sequence[Schedule]) -> list[Schedule]:
        """Put the rounds whose power loss waits after the ordinary ones, and one with a lasting effect last.

        A succession runs late, as later rounds could repair its damage before the writes are read back. It
        precedes the power losses only if the network would otherwise idle until they are due.
        """
        ordinary = (r for r in rounds if not (r in self._final or is_aged(r) or is_succession(r)))
        would_idle = sum(map(self._length_s, ordinary)) < AGE_S
        last, late = (is_aged, is_succession) if would_idle else (is_succession, is_aged)
        return sorted(rounds, key=lambda steps: (steps in self._final, last(steps), late(steps)))

    def _length_s(self, steps: Schedule) -> float:
        return max(self._space.end_s(step) * step.scale for step in steps)

    def _fill_trial(self, limit: float) -> list[Schedule]:
        """Take up to ``limit`` schedules with distinct step names. At most one has a lasting effect.

        A schedule that waives a check for its whole trial shares that trial only with others that do.
        """
        rounds: list[Schedule] = []
        deferred: list[Schedule] = []
        has_final = False

        def waivers(steps: Schedule) -> object:
            return whole_run_waivers(self._scenario, list(map(self._space.written, steps)))

        while max(len(rounds), len(deferred)) < limit and (
            schedule := self._next(len(rounds), has_final=has_final)
        ):
            self._used += 1
            if rounds and waivers(schedule) != waivers(rounds[0]):
                deferred.append(schedule)
                continue
            used_names = {self._space.name(step) for steps in rounds for step in steps}
            repeats_name = not used_names.isdisjoint(map(self._space.name, schedule))
            if repeats_name or (has_final and schedule in self._final):
                self.put_back([schedule])
                break
            rounds.append(schedule)
            has_final = has_final or schedule in self._final
            if self._is_long_enough(rounds):
                break
        self.put_back(deferred)
        return rounds

    def _is_long_enough(self, rounds: Sequence[Schedule]) -> bool:
        # Measured times count only against a time budget, so that a seed otherwise gives the same trials.
        nominal = ((replace(steps[0], for_s=0),) if is_succession(steps) else steps for steps in rounds)
        scaled = (self._pace.scaled(steps, self._space) for steps in rounds)
        expected_s = sum(map(self._length_s, scaled)) + len(rounds) * (self._pace.recovery_s or 0.0)
        return sum(map(self._length_s, nominal)) >= TRIAL_S or expected_s >= self._budget.left_s()

    def _scaled(self, steps: Schedule) -> Schedule:
        """Return the schedule with its faults lengthened to suit a network that recovers slowly.

        Return the original if the longer schedule cannot be planned, for example because it exceeds the
        scenario's limits. No random number is drawn, so later schedules are not affected.
        """
        scaled = self._pace.scaled(steps, self._space)
        if scaled == steps:
            return scaled
        plan, _ = self._plan(scaled)
        return scaled if plan else steps

    def _plan(self, schedule: Schedule) -> tuple[Plan | None, str]:
        """Return a schedule's plan, or None and the reason why it cannot be planned."""
        # Roles are resolved at run time, so an arbitrary node stands in for the check.
        timeline = self._space.timeline(tuple(replace(step, role="", cue="") for step in schedule))
        return plan_timeline(self._scenario, timeline, self._seed)

    def _random_subset(self) -> set[int]:
        """Choose at random the step templates that the next trial leaves out, and return their indexes.

        With fewer kinds of fault in a trial, the remaining ones repeat and combine more often. Each kind is
        kept with the probability ``KIND_PROBABILITY``.

        The ``rare`` templates would probably only repeat a known finding. They are kept, as a group, with the
        probability ``REPEAT_PROBABILITY``.
        """
        kinds = list(map(kind_of, self._space.templates))
        unused_kinds = {kind for kind in dict.fromkeys(kinds) if self._rng.random() > KIND_PROBABILITY}
        unused_rare = self.rare if self._rng.random() > REPEAT_PROBABILITY else set()
        return unused_rare | {template for template, kind in enumerate(kinds) if kind in unused_kinds}

    def put_back(self, schedules: Sequence[Schedule]) -> None:
        """Queue schedules again that their trial did not reach."""
        self._used -= len(schedules)
        self._returned += [tuple(replace(step, round=0, scale=1) for step in steps) for steps in schedules]

    def _next(self, position: int, *, has_final: bool) -> Schedule | None:
        """Return a requeued schedule or a new random one; None if no new schedule is found.

        ``has_final`` means that the trial already has a schedule with a lasting effect, which must run last.
        Default wipes and full disks are then not generated. Raises SearchError if nothing was ever plannable.
        """
        while self._returned:
            schedule = self._returned.pop(0)
            if not any(step.template in self.excluded for step in schedule):
                return schedule
        unavailable = self.excluded | self._postponed(position) - self._overdue
        if has_final:
            unavailable |= hazardous_defaults(self._space, HAZARDS_FROM)
        return self._due_succession(unavailable | self.rare) or self._generate(unavailable)

    def _due_succession(self, unavailable: set[int]) -> Schedule:
        if (len(self._seen) + 1) % SUCCESSION_EVERY or self._space.most_steps == 1:
            return ()
        steps = succession(self._space, self._pace, unavailable, self._succession_rng)
        return steps if steps and self._keeps_quorum(steps) and not self._admit(steps) else ()

    def _keeps_quorum(self, steps: Schedule) -> bool:
        plan, _ = self._plan(steps)
        return plan is not None and all(phase.quorate for phase in phases(plan))

    def _generate(self, unavailable: set[int]) -> Schedule | None:
        """Generate a random schedule that can be planned and has not been generated before.

        Each step is made from a template, and ``unavailable`` has the indexes of the templates to avoid.
        Return None if every attempt is rejected. Raises SearchError instead if the search has never had a
        usable schedule.
        """
        rejection = "no fault is available"
        template_count = len(self._space.templates)
        attempts = MAX_GENERATION_ATTEMPTS if len(unavailable) < template_count else 0
        for attempt in range(attempts):
            # Prefer to start with a template that has not started a schedule yet.
            untried = sorted(self._untried - unavailable)
            untried = [n for n in untried if not self.uses[label_of(self._space.templates[n])]] or untried
            first_template = None
            if untried and self._rng.random() < UNTRIED_PROBABILITY:
                first_template = self._rng.choice(untried)
            # Each trial leaves out some more templates, for variety. Give that up after a quarter of the
            # attempts, because the remaining templates may be unable to give a new schedule.
            left_out: set[int] = set()
            is_early_attempt = attempt < MAX_GENERATION_ATTEMPTS // 4
            if is_early_attempt and len(unavailable | self._left_out) < template_count:
                left_out = self._left_out - {first_template}
            novelty = self._novelty if attempt < GUIDED_ATTEMPTS else None
            schedule = self._space.generate(self._rng, unavailable | left_out, first_template, novelty)
            if schedule[0].template in self._space.outages:
                schedule = self._filled_outage(schedule, unavailable | (self.rare & self._left_out))
            schedule = self._aged(schedule)
            if not (rejection := self._admit(schedule)):
                self._untried -= {first_template}
                self.uses.update(self._features(schedule).keys())
                return schedule
        if not self._seen:
            raise SearchError(
                f"none of {MAX_GENERATION_ATTEMPTS} random fault schedules can be planned: {rejection}"
            )
        return None

    def _features(self, schedule: Schedule) -> dict[str, float]:
        """Return the weight of each ordering, kind and variant in a schedule. Variants ignore durations."""
        steps = [{**self._space.written(step), "for": None} for step in schedule]
        return {
            **dict.fromkeys([*planned_orderings(self._space, schedule), *map(repr, steps)], 1),
            **dict.fromkeys(map(label_of, steps), NEW_KIND_WEIGHT),
        }

    def _novelty(self, schedule: Schedule) -> float:
        return sum(weight / (1 + self.uses[name]) ** 2 for name, weight in self._features(schedule).items())

    def _filled_outage(self, steps: Schedule, without: set[int]) -> Schedule:
        """Return a long outage with as many schedules as fit in it, if it leaves a quorum."""
        space, outage = self._space, steps[0]
        without = without | space.outages | hazardous_defaults(space, HAZARDS_FROM)
        if outage.template in self._untried:  # lost data could hide what the outage itself does
            without |= power_loss_defaults(space)
        if not self._keeps_quorum(steps) or space.most_steps == 1 or len(without) == len(space.templates):
            return steps
        drawn, rejections = self.uses.copy(), 0
        while (
            outages.has_room(space, steps) and len(steps) < MAX_OUTAGE_STEPS and rejections < GUIDED_ATTEMPTS
        ):
            novelty = self._novelty if rejections < GUIDED_ATTEMPTS // 2 else None
            longer = outages.appended(space, steps, space.generate(self._rng, without, novelty=novelty))
            if self._check(longer)[1]:
                rejections += 1
            else:
                self.uses.update(self._features(longer[len(steps) :]).keys())
                steps, rejections = longer, 0
        self.uses = drawn  # the caller counts the whole round
        if outage.template in self._untried:  # a crash could hide that the nodes never catch up
            return steps
        ended = steps + outages.ending(space, outage, without, self._rng)
        return steps if self._check(ended)[1] else ended

    def _aged(self, schedule: Schedule) -> Schedule:
        """Return the schedule, with its steps delayed if it has a power loss that would come too early.

        A power loss tests log recovery only once the nodes' start-up files have reached the disk. Steps
        marked ``aged`` wait for that.

        Only some trials wait (``_ages_volumes``). They wait only for the search's default power losses, and
        not for those that the user wrote.
        """
        default_steps = (step for step in schedule if step.template in self._space.defaults)
        if self._ages_volumes and any(cuts_power(self._space.written(step)) for step in default_steps):
            return tuple(replace(step, aged=True) for step in schedule)
        return schedule

    def _postponed(self, position: int) -> set[int]:
        """Return the indexes of the default faults that must wait until more of the budget is spent.

        These faults can destroy data: a full disk, a disk wipe and a power loss. ``position`` is that of the
        schedule in its trial, which may run long after it is drawn.
        """
        spent = self._budget.spent(self._used, (position + 1) * TYPICAL_SCHEDULE_S * self._slowness())
        labels = [label for label, threshold in HAZARDS_FROM.items() if spent < threshold]
        power_losses = power_loss_defaults(self._space) if spent < POWER_LOSS_FROM else set()
        return hazardous_defaults(self._space, labels) | power_losses

    def _masked_step(self, schedule: Schedule, plan: Plan) -> str:
        """Return the name of a step whose effect the other steps would hide, or "" if there is none.

        Such a step would stay unverified and make its trial inconclusive. Requested faults are rejected only
        if that is certain.
        """
        if not self._space.defaults:
            return futile_step(plan)
        steps = {self._space.name(step): step for step in schedule}
        return masked_step(plan, lambda name, other: steps[name].may_share_target(steps[other]))

    def _check(self, schedule: Schedule) -> tuple[Plan | None, str]:
        """Return a schedule's plan, or None and the reason why it cannot be used."""
        if len({step.tag for step in schedule}) < len(schedule):
            return None, "two steps have the same tag"
        plan, problem = self._plan(schedule)
        if plan is None:
            return None, problem
        if masked := self._masked_step(schedule, plan):
            return None, f"the other steps would hide the effect of '{masked}'"
        if len(membership_changes(plan.scenario)) > 1 and self._space.defaults:
            return None, "it changes the membership twice"  # which may remove a node that is no member
        return plan, ""

    def _admit(self, schedule: Schedule) -> str:
        """Register a new schedule, as final if it has a lasting effect; or return why it cannot be used."""
        plan, problem = self._check(schedule)
        if plan is None:
            return problem
        fingerprint = repr(
            (
                [(step.template, step.picks, step.at_s, step.role) for step in schedule],
                [occurrence.chosen for occurrence in plan.occurrences],
            )
        )
        if fingerprint in self._seen:
            return "it is a duplicate"
        self._seen.add(fingerprint)
        changes_membership_for_good = any(
            change.reversal is None for change in membership_changes(plan.scenario)
        )
        has_lasting_fault = self._has_lasting_fault(schedule, plan)
        if changes_membership_for_good or has_lasting_fault:
            self._final.add(schedule)
        return ""

    def _has_lasting_fault(self, schedule: Schedule, plan: Plan) -> bool:
        """Return whether a schedule, planned as ``plan``, has a fault whose effect may outlast it."""
        if hazards(map(self._space.written, schedule)):  # such as a disk wipe
            return True
        return any(
            step.lasting == "rest"  # it lasts for the rest of the run
            or step.fault.stays  # it may be permanent
            or step.fault.timed  # it has its own schedule, as churn does
            or "started" in step.fault.claims()  # it starts nodes
            for step in plan.scenario.timeline
        )
