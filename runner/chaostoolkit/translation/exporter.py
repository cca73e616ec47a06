"""Exports a scenario as an experiment for the stock ``chaos`` command and Seatrial's extension.

Expectations become the steady-state hypothesis, the timeline becomes the method, and healing becomes a
rollback. A control holds the rest of the scenario and manages the network. Embedded Chaos Toolkit activities
become ordinary activities.
"""

from __future__ import annotations

import json
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from runner.chaostoolkit.seatrial_activities import DEFAULT_DESCRIPTION, MODULES
from runner.chaostoolkit.step_arguments import arguments_of, unescape_dollars
from runner.chaostoolkit.translation.definitions import inline_definitions, mentions
from runner.chaostoolkit.translation.omission import Omission
from runner.chaostoolkit.translation.step_order import in_order, without
from runner.scenario.chaostoolkit_settings import variables
from runner.scenario.model import Scenario, Step

TOLERANCE = {"type": "regex", "target": "verdict", "pattern": "^(held|not due)$"}
"""The tolerance of every expectation: neither violated nor unknown."""
PROVED = "every fault took effect and is gone"
_PATH_KEYS = frozenset({"run", "files", "setup", "bugs_path", "log", "data", "command"})
"""Network keys whose values may contain relative paths."""


@dataclass(frozen=True)
class ExportResult:
    """The experiment as plain data, and the parts of the scenario that were omitted."""

    experiment: dict[str, Any]
    left_out: tuple[Omission, ...]


def export(scenario: Scenario) -> ExportResult:
    """Convert a scenario to an experiment."""
    exporter = _Export(scenario)
    for kind in ("rollback", "control"):
        for number, part in enumerate(getattr(scenario.chaostoolkit, f"{kind}s"), 1):
            label = f"{kind} '{part.get('name', number)}'"
            exporter.foreign_part(label, part)  # records its unsupported features
    experiment = {
        "title": scenario.name,
        "description": scenario.about or DEFAULT_DESCRIPTION,
        "tags": ["seatrial"],
        "runtime": {"rollbacks": {"strategy": "always"}},
        **exporter.shared_sections,
        "controls": [exporter.control(), *scenario.chaostoolkit.controls],
        "steady-state-hypothesis": {
            "title": f"What {scenario.name} expects",
            "probes": [
                *exporter.probes(),
                seatrial_activity("probe", PROVED, "probes.proved", tolerance=TOLERANCE),
            ],
        },
        "method": list(exporter.method()),
        "rollbacks": [seatrial_activity("action", "heal", "actions.heal"), *scenario.chaostoolkit.rollbacks],
    }
    if exporter.left_out:
        omissions = [{"what": item.what, "why": item.why} for item in exporter.left_out]
        experiment["extensions"] = [{"name": "seatrial", "left_out": omissions}]
    plain_experiment = json.loads(json.dumps(experiment))  # a deep copy that has only JSON types
    return ExportResult(plain_experiment, tuple(exporter.left_out))


def seatrial_activity(
    type_: str,
    name: str,
    func: str,
    arguments: Mapping[str, Any] | None = None,
    tolerance: Mapping[str, Any] | None = None,
) -> dict[str, Any]:
    """Build an activity that calls a Seatrial function, such as ``actions.heal``."""
    module, _, func = func.partition(".")
    provider = {"type": "python", "module": f"{MODULES}.{module}", "func": func}
    return {
        "type": type_,
        "name": name,
        **({"tolerance": tolerance} if tolerance else {}),
        "provider": {**provider, **({"arguments": arguments} if arguments else {})},
    }


@dataclass
class _Export:
    """The state of an export in progress."""

    scenario: Scenario
    left_out: list[Omission] = field(default_factory=list)
    shared_sections: dict[str, Any] = field(init=False)
    """The configuration and secrets, if any."""
    third_party_steps: frozenset[str] = field(init=False)
    """The steps that are Chaos Toolkit activities."""
    resolved: dict[str, Any] = field(init=False)
    """The resolved scenario, in which only the timeline and the expectations name steps."""
    sequential_steps: set[str] = field(default_factory=set)
    """The steps that start only when the method reaches them."""

    def __post_init__(self) -> None:
        """Derive the remaining fields from the scenario, and omit the abort rules that name a step."""
        toolkit_section = self.scenario.resolved.get("chaostoolkit") or {}
        configuration = {**self._parameters(), **toolkit_section.get("configuration", {})}
        context = {"configuration": configuration, "secrets": toolkit_section.get("secrets")}
        self.shared_sections = {key: value for key, value in context.items() if value}
        self.third_party_steps = frozenset(
            step.name for step in self.scenario.timeline if step.fault.toolkit_activity()
        )
        steps = {step.name for step in self.scenario.timeline}
        self.resolved = inline_definitions(self.scenario.resolved, steps)
        for number, rule in enumerate(self.resolved.get("abort", ()), 1):
            if mentions(rule.get("when"), steps):
                self.omit(f"abort rule {number}", "it names a step; select its nodes by name or group")
                self.resolved["abort"] = [other for other in self.resolved["abort"] if other is not rule]

    def omit(self, label: str, why: str) -> None:
        """Record an item that is omitted from the experiment."""
        self.left_out.append(Omission(label, why))

    def _parameters(self) -> dict[str, Any]:
        """Return the scenario parameters that its Chaos Toolkit parts use as variables.

        The values of the others are already inlined, so each of those is recorded as an omission.
        """
        used = set(variables(self.scenario.resolved))
        for name, value in self.scenario.parameters.items():
            if name not in used:
                self.omit(f"parameter '{name}'", f"the value {value} is inlined; export again to change it")
        return {name: value for name, value in self.scenario.parameters.items() if name in used}

    def control(self) -> dict[str, Any]:
        """Build the control, which holds the resolved scenario without timeline or expectations.

        ``self.shared_sections`` holds the configuration and secrets, which the scenario's Chaos Toolkit
        probes need.
        """
        excluded = ("timeline", "expect", "about", "chaostoolkit", "resolved")
        embedded = {k: v for k, v in self.resolved.items() if k not in excluded}
        providers = [probe["provider"] for probe in _probes(self.scenario.resolved)]
        if self.shared_sections and providers:
            embedded["chaostoolkit"] = self.shared_sections
        folder = self.scenario.folder
        # Relative paths and local modules can be resolved only from the scenario's folder.
        if _keys(embedded["network"]) & _PATH_KEYS or any(_is_local(each, folder) for each in providers):
            embedded["resolved"] = {"folder": folder}
        provider = {"type": "python", "module": f"{MODULES}.controls", "arguments": {"scenario": embedded}}
        return {"name": "seatrial", "provider": provider}

    def probes(self) -> Iterator[dict[str, Any]]:
        """Yield one probe per expectation.

        An expectation about a third-party activity is recorded as an omission instead.
        """
        raw = self.resolved.get("expect", ())
        for expectation, fields in zip(self.scenario.expect, raw, strict=True):
            if expectation.of in self.third_party_steps:
                reason = (
                    f"'{expectation.of}' is run by Chaos Toolkit, "
                    "which does not report its end time to Seatrial"
                )
                self.omit(f"expectation '{expectation.name}'", reason)
            else:
                arguments = self._escape_dollars(unescape_dollars(fields))
                yield seatrial_activity(
                    "probe", expectation.name, "probes.expect", arguments, tolerance=TOLERANCE
                )

    def method(self) -> Iterator[dict[str, Any]]:
        """Yield the timeline's steps as activities, in start order.

        Seatrial's actions start at their scheduled times and return once the fault is active. Third-party
        activities and their dependents start when the method reaches them, so pauses provide their timing.
        """
        names = (step.name for step in self.scenario.timeline)
        raw = dict(zip(names, self.resolved.get("timeline", ()), strict=True))
        previous_start_s, previous_step = 0.0, ""
        unbounded_step = ""  # the last third-party activity, of unknown duration, that later steps wait for
        for start_s, step in in_order(self.scenario):
            if (schedule_fields := self._schedule_fields(step)) is not None:  # Seatrial can schedule it
                func, arguments = arguments_of({**raw[step.name], **schedule_fields, "name": step.name})
                yield seatrial_activity(
                    "action", step.name, f"actions.{func}", self._escape_dollars(arguments)
                )
                unbounded_step = ""
            else:
                self.sequential_steps.add(step.name)
                self._note_inexact_start(step, previous_step=previous_step, unbounded_step=unbounded_step)
                yield self._sequential_activity(step, raw[step.name], start_s - previous_start_s)
                if step.name in self.third_party_steps:
                    unbounded_step = step.name
            previous_start_s, previous_step = start_s, step.name

    def _note_inexact_start(self, step: Step, *, previous_step: str, unbounded_step: str) -> None:
        """Record an omission if a third-party activity of unknown duration makes a step's start inexact.

        ``previous_step`` names the step before it in the method. ``unbounded_step`` names the last
        third-party activity since a step that Seatrial schedules, or is empty.
        """
        awaited_step = step.at.name if step.at is not None and step.at.anchor == "end" else ""
        if awaited_step in self.third_party_steps:
            # The method waits for an activity's end only if it is the previous step.
            uncertain_step = awaited_step if awaited_step != previous_step else ""
        else:
            # The pause before the step may follow an activity of unknown duration.
            uncertain_step = unbounded_step
        if uncertain_step:
            self.omit(f"exact start time of '{step.name}'", f"the duration of '{uncertain_step}' is unknown")

    def _schedule_fields(self, step: Step) -> dict[str, Any] | None:
        """Return the fields to override so that Seatrial can schedule a step in advance; None if it cannot.

        Chaos Toolkit runs third-party activities itself, when its method reaches them. Those, and the steps
        that must wait for them, are the ``sequential_steps``. A step that is timed relative to a sequential
        step can be scheduled only if its ``at`` can be rewritten relative to something else.
        """
        if step.name in self.third_party_steps:
            return None
        if (
            step.at is None
            or step.at.anchor not in ("start", "end")
            or step.at.name not in self.sequential_steps
        ):
            return {}
        anchor_step = next(s for s in self.scenario.timeline if s.name == step.at.name)
        # For example, ``b + 2s`` becomes ``a + 5s`` if the anchor step ``b`` starts at ``a + 3s``.
        start = without(step, anchor_step)
        return None if start is None or start.name in self.sequential_steps else {"at": str(start)}

    def _sequential_activity(self, step: Step, raw: Mapping[str, Any], wait_s: float) -> dict[str, Any]:
        """Build the activity for a step that starts ``wait_s`` seconds after the method reaches it.

        ``raw`` is the step as written in the scenario. The wait becomes a ``before`` pause, unless the
        activity has its own.
        """
        if embedded := step.fault.toolkit_activity():
            activity = {"type": embedded["type"], **embedded}
            self.foreign_part(f"'{step.name}'", activity)  # records its unsupported features
            for key in ("when", "roll", "repeat"):
                if key in raw:
                    self.omit(
                        f"'{key}' of '{step.name}'", "Chaos Toolkit runs each activity once, in method order"
                    )
        else:
            untimed_fields = {key: value for key, value in raw.items() if key != "at"}
            func, arguments = arguments_of({**untimed_fields, "name": step.name})
            activity = seatrial_activity(
                "action", step.name, f"actions.{func}", self._escape_dollars(arguments)
            )
        return _with_pause_before(activity, wait_s)

    def foreign_part(self, label: str, activity: Mapping[str, Any]) -> None:
        """Record the features of an embedded activity that Chaos Toolkit does not support."""
        provider = activity["provider"]
        if "timeout" in activity:
            advice = "" if provider["type"] == "python" else "; set 'timeout' on the provider instead"
            self.omit(f"'timeout' of {label}", f"Chaos Toolkit waits until an activity ends{advice}")
        if provider["type"] == "python" and (
            path := _local_module_path(provider["module"], self.scenario.folder)
        ):
            why = f"to import {path}, run 'chaos' with PYTHONPATH={self.scenario.folder}"
            self.omit(f"module '{provider['module']}' of {label}", why)

    def _escape_dollars(self, arguments: Any) -> Any:
        """Escape ``$`` if there are configuration or secrets, which enable substitution."""
        if isinstance(arguments, Mapping):
            return {k: self._escape_dollars(v) for k, v in arguments.items()}
        if isinstance(arguments, list):
            return [self._escape_dollars(v) for v in arguments]
        return (
            arguments.replace("$", "$$") if self.shared_sections and isinstance(arguments, str) else arguments
        )


def _local_module_path(module: str, folder: str) -> str:
    """Return a module's path in the scenario's directory, or an empty string."""
    top_package = Path(folder, module.partition(".")[0])
    return next((str(path) for path in (top_package.with_suffix(".py"), top_package) if path.exists()), "")


def _probes(raw: Any) -> Iterator[Mapping[str, Any]]:
    """Yield all Chaos Toolkit probes nested in part of a scenario."""
    if isinstance(raw, Mapping) and isinstance(raw.get("probe"), Mapping):
        yield raw["probe"]
    if isinstance(raw, Mapping):
        for part in raw.values():
            yield from _probes(part)
    elif isinstance(raw, list | tuple):
        for part in raw:
            yield from _probes(part)


def _with_pause_before(activity: Mapping[str, Any], wait_s: float) -> dict[str, Any]:
    """Return the activity with a ``before`` pause of ``wait_s``, unless that is 0 or it has its own."""
    wait_s = round(wait_s, 3)
    pauses: dict[str, Any] = {}
    if wait_s:
        pauses["before"] = int(wait_s) if wait_s.is_integer() else wait_s  # write 5 instead of 5.0
    pauses.update(activity.get("pauses", {}))
    return {**activity, "pauses": pauses} if pauses else dict(activity)


def _is_local(provider: Mapping[str, Any], folder: str) -> bool:
    """Return whether a provider uses a Python module in ``folder``, or names a program by its path."""
    if "module" in provider:
        return bool(_local_module_path(provider["module"], folder))
    return "/" in provider.get("path", "")


def _keys(raw: Any) -> set[str]:
    """Return all keys nested in part of a scenario."""
    if isinstance(raw, Mapping):
        return {str(k) for k in raw}.union(*map(_keys, raw.values()))
    return set().union(*map(_keys, raw)) if isinstance(raw, list | tuple) else set()
