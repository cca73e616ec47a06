"""Converts an experiment's method to a timeline.

Chaos Toolkit runs activities sequentially, except that background activities do not block. The timeline
expresses this order with ``at: end of STEP``, using pauses as offsets.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from typing import Any

from pydantic_core import PydanticCustomError

from faults.activity import Activity
from faults.fields import Duration, Moment, parse_moment
from runner.chaostoolkit import seatrial_activities
from runner.chaostoolkit.step_arguments import available_faults, escape_dollars, step_of
from runner.chaostoolkit.translation import third_party
from runner.chaostoolkit.translation.omission import Omission


def seconds(value: float) -> str:
    """Format seconds as a scenario duration."""
    return str(Duration(round(value * 1000), "ms") if 0 < value < 1 else Duration(round(value, 3)))


@dataclass
class Method:
    """Builds the timeline one activity at a time."""

    names: third_party.Names
    activities: Mapping[str, Mapping[str, Any]]
    """The activities by name, for resolving ``ref``."""
    left_out: list[Omission]
    arguments: seatrial_activities.Arguments
    steps: list[dict[str, Any]] = field(default_factory=list)
    anchor: str = ""
    """The reference time for the next step; empty means the start of the timeline."""
    pause_s: float = 0.0
    """The next step's offset from ``anchor``."""
    until: dict[str, Any] = field(default_factory=dict)
    """The next step's start condition (``when``, ``within``)."""
    may_follow: bool = field(default=False, kw_only=True)
    """Whether the scenario is in format 2, where a step needs no ``at`` to follow a recovery."""

    def take(self, raw: Any, number: int) -> None:
        """Append the step for the method's next activity, ``raw``, or record why it is left out.

        ``number`` is its position, counted from 1.
        """
        given_name = (raw.get("name") or raw.get("ref")) if isinstance(raw, Mapping) else None
        label = f"activity '{given_name}'" if given_name else f"activity {number} of the method"
        raw = third_party.resolve_ref(raw, self.activities)
        if not isinstance(raw, Mapping):
            # This is not an activity. ``supported_fields`` rejects it, and adds the reason to ``left_out``.
            third_party.supported_fields(raw, Activity, label, self.left_out)
            return
        before_s, after_s, unresolved_pauses = _pauses(raw.get("pauses"))
        if func := seatrial_activities.func_of(raw):
            self._seatrial_action(func, raw, label, before_s, after_s)
            return
        # Any other activity is third-party. Its ``background`` and numeric pauses become the steps' timing.
        # Other pauses, such as ``${pause}``, stay among the fields that are checked for support.
        without_timing = {k: v for k, v in raw.items() if k not in ("background", "pauses")}
        fields = third_party.supported_fields(
            {**without_timing, **unresolved_pauses}, Activity, label, self.left_out
        )
        if fields is None:
            return
        self._append_activity(raw, fields, before_s, after_s)

    def _append_activity(
        self, raw: Mapping[str, Any], fields: dict[str, Any], before_s: float, after_s: float
    ) -> None:
        """Append the step that runs the third-party activity ``raw``, and make the next step follow its end.

        ``fields`` are the activity's supported fields, and ``before_s`` and ``after_s`` its pauses. The step
        takes the start condition (``until``) of a preceding ``wait``.
        """
        name = self.names.make(raw.get("name"), otherwise="activity")
        # Leave out the fields that only repeat the step's name or the default type.
        if fields.get("name") == name:
            del fields["name"]
        if fields.get("type") == "action":
            del fields["type"]
        self.steps.append({"at": self.next_start(before_s), **self.until, "name": name, "activity": fields})
        self.until = {}
        # A background activity does not delay the next one.
        if raw.get("background") is not True:
            self.anchor, self.pause_s = f"end of {name}", after_s

    def _seatrial_action(
        self, func: str, raw: Mapping[str, Any], label: str, before_s: float, after_s: float
    ) -> None:
        """Convert a Chaos Toolkit activity that calls Seatrial's function ``func``.

        A fault becomes a timeline step. In Chaos Toolkit, such an action returns as soon as the fault is
        active, so the next step is timed from this step's start and not from its end. A ``wait`` only delays
        the next step. Anything else is recorded in ``left_out`` under ``label``.

        ``before_s`` and ``after_s`` are the action's pauses.
        """
        kind = func.removeprefix("actions.")
        try:
            arguments = self.arguments.read(raw["provider"])
        except KeyError as error:
            reason = f"'${{{error.args[0]}}}' is resolved only at run time: replace it with a literal value"
            self.left_out.append(Omission(label, reason))
            return
        if kind == "wait":
            self._wait({k: escape_dollars(v) for k, v in arguments.items()}, label, before_s, after_s)
        elif kind not in available_faults():
            is_heal = kind == "heal"
            reason = "every fault ends after its 'for'" if is_heal else f"Seatrial has no action '{kind}'"
            self.left_out.append(Omission(label, reason))
        else:
            step = step_of(kind, arguments)
            name = str(step.get("name") or self.names.make(raw.get("name"), kind))
            # A step without its own timing follows the previous one, and takes the start condition
            # (``self.until``) of a preceding ``wait``.
            timing = {}
            if "at" not in step and "when" not in step:
                is_delayed = before_s or self.pause_s or self.until
                if self.may_follow and step.get("after_recovery") is True and not is_delayed:
                    del step["after_recovery"]
                else:
                    timing = {"at": self.next_start(before_s), **self.until}
                self.until = {}
            self.steps.append({**timing, **step, "name": name})
            self.anchor, self.pause_s = name, after_s

    def _wait(self, arguments: Mapping[str, Any], label: str, before_s: float, after_s: float) -> None:
        """Convert a ``wait`` action, which has no step of its own, by delaying the next step.

        The argument ``at`` gives the next step's start time. ``when`` and ``within`` become its start
        condition, which is kept in ``self.until``. The action's own pauses, ``before_s`` and ``after_s``, add
        to the delay, except that ``at`` overrides ``before_s``.

        An invalid ``at`` is recorded in ``left_out`` under ``label``.
        """
        if "at" in arguments:
            try:
                start = parse_moment(arguments["at"])
                offset_s = start.sign * start.plus.seconds({})
            except PydanticCustomError, KeyError:
                self.left_out.append(
                    Omission(label, f"'{arguments['at']}' is not a valid reference time for later steps")
                )
                return
            self._wait_until(start, offset_s, label)
        else:
            self.pause_s += before_s
        self.until = {k: v for k, v in arguments.items() if k in ("when", "within")}
        self.pause_s += after_s

    def _wait_until(self, start: Moment, offset_s: float, label: str) -> None:
        """Make the next step start at the time ``start`` of a ``wait`` action.

        A time is an anchor plus an offset. For example, ``end of split + 5s`` has the anchor ``end of
        split``, and ``offset_s`` is 5. A plain time, such as ``30s``, is absolute: its anchor is the steady
        state, at which the timeline starts.

        ``label`` names the action in the list of omissions, ``left_out``.
        """
        is_absolute = start.anchor == "steady"
        # An absolute time cannot also wait for the previous activity to end.
        if is_absolute and self.anchor.startswith("end of "):
            reason = f"the next step starts at {start}, even if that is before the {self.anchor}"
            self.left_out.append(Omission(f"the wait for the step before {label}", reason))
        # An absolute time that earlier pauses have already passed causes no further wait.
        was_absolute = not self.anchor
        if is_absolute and was_absolute:
            offset_s = max(offset_s, self.pause_s)
        start_without_offset = replace(start, plus=Duration(0))
        self.anchor = "" if is_absolute else str(start_without_offset)
        self.pause_s = offset_s

    def next_start(self, more_s: float = 0.0) -> str:
        """Return the ``at`` value for the next activity, delayed by ``more_s``."""
        offset_s = self.pause_s + more_s
        if not self.anchor:
            return seconds(offset_s)
        if not offset_s:
            return self.anchor
        sign = "+" if offset_s > 0 else "-"
        return f"{self.anchor} {sign} {seconds(abs(offset_s))}"


def _pauses(raw: Any) -> tuple[float, float, dict[str, Any]]:
    """Parse an activity's ``pauses`` into (seconds before, seconds after, unresolved fields).

    The last item is ``{"pauses": …}`` with the values that are not plain seconds, such as ``${pause}``. It is
    empty if there are none.
    """
    if raw is None:
        return 0.0, 0.0, {}
    if not isinstance(raw, Mapping):
        return 0.0, 0.0, {"pauses": raw}
    numeric = {k: v for k, v in raw.items() if isinstance(v, int | float) and v >= 0}
    unresolved = {k: v for k, v in raw.items() if k not in numeric and v is not None}
    return numeric.get("before", 0.0), numeric.get("after", 0.0), {"pauses": unresolved} if unresolved else {}
