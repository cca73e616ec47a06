"""The format of a gate file."""

from __future__ import annotations

import re
from fractions import Fraction
from typing import Annotated, Any, Literal

from pydantic import AfterValidator, BeforeValidator, Field, WithJsonSchema

from faults.fields import NUMBER, Duration, DurationField, NamesField, Values, as_list, format_value, problem
from runner.limits import MAX_JOBS, MAX_TRIALS
from runner.scenario.document.top_level import FORMATS, TITLE

MAX_GATE_TRIALS = MAX_TRIALS


def _parse_held(value: Any) -> Fraction:
    """Parse a ratio (``19 of 20``) or a percentage (``95%``) as the fraction of trials that must hold."""
    text = str(value)
    if match := re.fullmatch(r"(\d+) of (\d+)", text):
        required, total = int(match[1]), int(match[2])
        if 0 < required <= total:
            return Fraction(required, total)
    if (match := re.fullmatch(rf"({NUMBER})%", text)) and 0 < float(match[1]) <= 100:
        return Fraction(match[1]) / 100
    raise problem(
        "held",
        "invalid 'held' threshold {v}: expected a ratio (19 of 20) or a percentage (95%) above zero",
        v=format_value(value),
    )


def _parse_inconclusive(value: Any) -> Fraction | int:
    """Parse a limit on inconclusive trials: a count, or a percentage that becomes a fraction."""
    if isinstance(value, int) and not isinstance(value, bool) and value >= 0:
        return value
    if (match := re.fullmatch(rf"({NUMBER})%", str(value))) and float(match[1]) < 100:
        return Fraction(match[1]) / 100
    raise problem(
        "few",
        "invalid 'inconclusive' limit {v}: expected a percentage (5%) or a count (2)",
        v=format_value(value),
    )


def _parse_slower(value: Any) -> float:
    """Parse a positive percentage (``50%``) as a fraction."""
    if (match := re.fullmatch(rf"({NUMBER})%", str(value))) and float(match[1]) > 0:
        return float(match[1]) / 100
    raise problem(
        "slower", "invalid 'slower' limit {v}: expected a positive percentage (50%)", v=format_value(value)
    )


def _require_wall_clock(duration: Duration) -> Duration:
    if duration.is_protocol or not duration.value:
        raise problem(
            "clock",
            "invalid time limit {v}: expected a positive wall-clock duration (3h)",
            v=format_value(str(duration)),
        )
    return duration


ClockField = Annotated[DurationField, AfterValidator(_require_wall_clock)]


class RuleFields(Values):
    """The criteria that a release must meet."""

    held: Annotated[
        Fraction,
        BeforeValidator(_parse_held),
        WithJsonSchema({"type": "string", "examples": ["19 of 20", "95%"]}),
    ] = Fraction(1)
    """Minimum fraction of each scenario's trials that must hold. With 10 trials, ``19 of 20`` allows no
    violation. The rule is not evaluated if too few trials were conclusive, or if it would fail with these
    counted as violations: a crash at start-up, a met ``abort``, and a ``when`` or ``next`` that was never
    met. Default: all."""
    never: NamesField = ()
    """Predicates that no trial may violate, regardless of ``held``. In a scenario that uses them,
    ``no_conflict``, ``never_back``, ``no_crash`` and forbidden ``log`` lines are checked over the whole
    trial; other predicates only in the windows of their expectations. The rule is not evaluated if a counted
    trial was cut short or could not check the predicate. For ``no_crash``, an unexpected exit in an
    inconclusive trial has the same effect."""
    covers: NamesField = ()
    """Defects, such as ``crash``, ``halt`` or ``fork``, for which no held trial may have a blind spot.
    ``halt`` includes ``refused_writes``, and ``fork`` includes ``conflict``, where the trial can show them.
    Control trials are exempt. Large trials are analysed too, which can take minutes each, and
    ``seatrial verify`` repeats the analysis. The rule is not evaluated if a scenario has no held trial, or if
    a held trial was not analysed."""
    inconclusive: Annotated[
        Fraction | int,
        BeforeValidator(_parse_inconclusive),
        WithJsonSchema({"type": ["string", "integer"], "examples": ["5%", 2]}),
    ] = 0
    """Maximum number or percentage of inconclusive trials in the gate. Each is replaced by another trial.
    With more, the decision is *cannot tell*."""
    slower: (
        Annotated[
            float, BeforeValidator(_parse_slower), WithJsonSchema({"type": "string", "examples": ["50%"]})
        ]
        | None
    ) = None
    """Maximum increase in median recovery time over the baseline. A regression must also exceed one sampling
    interval, with p < 0.01 (one-sided Mann–Whitney U test). Each side needs five conclusive trials; use more
    if recovery times are noisy."""


class SeriesFields(Values):
    """A scenario and its number of trials."""

    file: str
    """Scenario file, relative to the gate file."""
    times: Annotated[int, Field(ge=0, le=MAX_GATE_TRIALS)] = 1
    """Number of conclusive trials to run. A scenario that compares the candidate with the previous version
    may have 0, and then runs only to confirm a difference."""
    set: dict[str, Any] = Field(default_factory=dict)
    """Values for the scenario's parameters, or for paths in its file. ``--param`` overrides a parameter, also
    a swept one."""
    sweep: bool | Literal["versions"] = False
    """Whether to run ``times`` trials for each combination of the values in the scenario's ``sweep``. With
    ``versions``, they run for each of the network's ``versions`` instead: the scenario's first ``upgrade``
    installs that version, by default on all groups that declare it."""
    optional: bool = False
    """Whether to leave the scenario out if the network or a host cannot support it, for example for lack of
    one of its ``needs``, or of a start command. The decision gives the reason. Any other problem is an error.
    With ``candidate``, a host's gap also needs ``skip_if_unsupported`` in the network file."""
    instead: bool = False
    """Whether the entry only stands in for the one above it, and runs if the network cannot support that."""
    network: str | None = None
    """Network file to use instead of the scenario's own."""
    name: Annotated[str, Field(pattern=f"^{TITLE}$")] | None = None
    """Name in reports, which must be unique in the gate. Default: the scenario's name."""
    formerly: Annotated[str, Field(pattern=f"^{TITLE}$")] | None = None
    """With ``candidate``, an earlier name by which ``skip`` and ``skip_if_unsupported`` may refer to it."""
    trial: str | None = None
    """With ``candidate``, a label for entries that share their trials: their faults follow each other, each
    after the recovery from the last. The first entry's upgrade serves all. Entries stay apart if they differ
    in more than their faults, such as a waiver of their own, or have a step name in common."""


def _parse_command(value: Any) -> Any:
    """Convert a command to an argument list; a plain string must be a single word."""
    words = value.split() if isinstance(value, str) else []
    if len(words) > 1:
        # A command with shell metacharacters needs a shell.
        suggestion = f"sh, -c, '{value}'" if re.search(r"[&|;<>$`*]", value) else ", ".join(words)
        raise problem(
            "command",
            "command {v} must be an argument list: write [{wanted}]",
            v=format_value(value),
            wanted=suggestion,
        )
    return as_list(value)


class ResetFields(Values):
    """A command that restores an existing network's initial state before every trial except the first.

    If the command fails or times out, the gate stops and counts an inconclusive trial. If the network does
    not reach its steady state after a reset, that trial counts as violated.
    """

    run: Annotated[
        tuple[Annotated[str, Field(min_length=1)], ...], BeforeValidator(_parse_command), Field(min_length=1)
    ]
    """Command, as a list of arguments. It runs in the gate file's folder."""
    within: ClockField = Duration(10, "m")
    """Timeout of the command."""


class LimitFields(Values):
    """The limits on a gate's duration and concurrency."""

    time: ClockField | None = None
    """Time limit for each invocation of the gate."""
    parallel: Annotated[int, Field(ge=1, le=MAX_JOBS)] = 1
    """Number of concurrent trials. ``--jobs`` overrides it."""


def _parse_format(value: Any) -> Any:
    if type(value) is not int or value not in FORMATS:
        raise problem("format", "{v} is not a supported format version: write 1 or 2", v=format_value(value))
    return value


class GateFields(Values):
    """A release gate: scenarios, their trial counts and the pass criteria."""

    seatrial: Annotated[Literal[1, 2], BeforeValidator(_parse_format)]
    """Version of the file format. A gate in format 2 does not launch over damage that any trial recorded,
    whatever ``pass`` allows, unless it is waived. In format 1, that applies only to a crash, a conflict or a
    lost write."""
    gate: Annotated[str, Field(pattern=f"^{TITLE}$")]
    """Name of the gate."""
    about: str = ""
    """Description for reports."""
    network: str | None = None
    """Network file for the scenarios that do not define a network."""
    candidate: bool = False
    """Whether to test one release as the standard gate does: every trial begins with an upgrade to the
    network's last version, the rules ``stops`` and ``checks`` apply, and ``--jobs`` defaults to ``auto``.
    Needs format 2, and one network.

    The gate stops before its first fault, even with ``--all``, if it would check neither progress nor a
    write, or if it lacks a quorum, a data folder or a host's capability. It starts one trial to find the gaps
    of the hosts and the steady state. ``checks`` also gives *cannot tell* if the chain did not grow, a
    declared fact was missing or differed, no lasting connection was seen, a node rejected every request, or
    ``finalized`` rises so fast that the polls see the nodes at different heights. The gate ends at once if
    the nodes of its first trial cannot be created, are never ready, or meet the steady state in no sample. It
    also ends once no further trial can lead to a launch, as with more inconclusive trials than allowed. A
    trial that ended because a recovery could not be judged is replaced like any inconclusive one.

    A failed trial is repeated on the previous version, with the same seed. The failure is the same if that
    version fails the same check at the same step, and for a crash with the same message. If that version
    holds, each version gets up to three runs; with ``held`` below 100%, and for a trial of the search, only
    the previous one does. If it misses the deadline, it runs with twice and then six times that deadline. A
    further repeat starts only if it should end within six minutes of the first. See ``regressions`` and
    ``deadlines`` in ``gate.json``. There, each trial has a ``role``, which is ``candidate`` or ``mixed``, and
    the ``versions`` that its faults met."""
    scenarios: Annotated[list[SeriesFields], Field(min_length=1)]
    """Scenarios to run."""
    baseline: str | None = None
    """An earlier gate's folder or ``gate.json``, for the ``slower`` rule. ``last`` is the latest gate of the
    same name in ``--out`` that launched. ``--baseline`` overrides this key. The baseline may differ only in
    the release: node programs or images, the nodes' ``run``, ``env``, ``files``, ``bugs`` and ``versions``,
    ``setup``, the files that these name, and the version that an ``upgrade`` installs."""
    rules: Annotated[RuleFields, Field(alias="pass")] = RuleFields()
    """Rules that the release must pass. Default: every trial must hold."""
    undisturbed: Annotated[int, Field(ge=0, le=MAX_GATE_TRIALS)] = 0
    """Number of control trials per scenario. They run first, without faults, and must all hold.
    They keep ``start`` steps, and skip ``during`` and the versions of an omitted upgrade."""
    brief: bool = False
    """Whether to end a trial once every ``after`` expectation has held, which can miss a relapse. It is not
    used for scenarios that check a ``never`` predicate."""
    reset: ResetFields | None = None
    """Command that resets an existing network between trials."""
    limits: LimitFields = LimitFields()
    """Limits on time and concurrency. Default: one trial at a time, without a time limit."""
