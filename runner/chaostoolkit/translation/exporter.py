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
from runner.records.verdict import CONTROL
from runner.redaction.placeholders import PLACEHOLDER, labels_in, variable_of
from runner.scenario.document.chaostoolkit_settings import variables
from runner.scenario.model import Scenario, Step
from runner.scenario.resolved_keys import RESOLVED, STANDARD
from runner.scenario.timeline.steps import TIMELINE_ONLY

TOLERANCE = {"type": "regex", "target": "verdict", "pattern": "^(held|not due)$"}
"""The tolerance of every expectation: neither violated nor unknown."""
PROVED = "every fault took effect and is gone"
_PATH_KEYS = frozenset({"run", "files", "setup", "bugs_path", "log", "data", "command", "snapshot"})
"""Network keys whose values may contain relative paths."""


@dataclass(frozen=True)
class ExportResult:
    """The experiment as plain data, and the parts of the scenario that were omitted."""

    experiment: dict[str, Any]
    left_out: tuple[Omission, ...]


def refusal(scenario: Scenario) -> tuple[Step, str] | None:
    """Return a step that an experiment cannot run as the scenario does, and the reason; None if all can."""
    waivers = (*scenario.waive, *scenario.network.waive) if scenario.standard or scenario.passive else ()
    waived_targets = {name.partition(".")[0] for waiver in waivers for name in waiver.nodes or ()}
    for step in scenario.timeline:
        if step.kind in (*TIMELINE_ONLY, CONTROL):
            return step, f"'{step.kind}' has no Chaos Toolkit action: use 'seatrial run'"
        if step.name in waived_targets:
            return step, f"a waiver's 'nodes' cannot name the step '{step.name}' in an experiment: name nodes"
        if step.fault.toolkit_activity() and scenario.has_standard_recovery:
            return step, (
                f"Chaos Toolkit does not report when '{step.name}' ends, so the standard checks cannot "
                "follow the recovery from it: use 'seatrial run', or seatrial: 1 with your own expectations"
            )
    return None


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
    for label in labels_in(experiment):
        exporter.omit(f"secret '{label}'", f"set {variable_of(label)} when you run the experiment")
    experiment = _with_secrets_from_environment(experiment)
    if exporter.left_out:
        omissions = [{"what": item.what, "why": item.why} for item in exporter.left_out]
        experiment["extensions"] = [{"name": "seatrial", "left_out": omissions}]
    plain_experiment = json.loads(json.dumps(experiment))  # a deep copy that has only JSON types
    return ExportResult(plain_experiment, tuple(exporter.left_out))


def _with_secrets_from_environment(experiment: dict[str, Any]) -> dict[str, Any]:
    """Make Chaos Toolkit read from the environment the placeholders that Seatrial's own code never sees."""
    variables: dict[str, Any] = {}

    def convert(value: Any, is_source: bool) -> Any:
        if isinstance(value, list):
            return [convert(item, False) for item in value]
        if isinstance(value, dict):
            if str(value.get("module")).startswith(MODULES):
                return value
            if is_source and value.get("type") == "env":  # a default cannot come from another variable
                return {key: item for key, item in value.items() if not labels_in(item)}
            return {key: convert(item, is_source and "type" not in value) for key, item in value.items()}
        if not isinstance(value, str):
            return value
        if is_source and (match := PLACEHOLDER.fullmatch(value)):
            return {"type": "env", "key": variable_of(match[1])}
        variables.update(
            {f"secret_{one}": {"type": "env", "key": variable_of(one)} for one in labels_in(value)}
        )
        return PLACEHOLDER.sub(r"${secret_\1}", value)

    converted = {
        key: convert(value, key in ("configuration", "secrets")) for key, value in experiment.items()
    }
    if variables:
        converted["configuration"] = {**variables, **converted.get("configuration", {})}
    return converted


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
        """Prepare the configuration, the secrets and the scenario data from which the experiment is built.

        Only the timeline and the expectations may name steps, because the rest of the scenario is exported
        without the steps. Definitions that name a step are therefore inlined, and such abort rules omitted.
        """
        toolkit_section = self.scenario.resolved.get("chaostoolkit") or {}
        configuration = {**self._parameters(), **toolkit_section.get("configuration", {})}
        context = {"configuration": configuration, "secrets": toolkit_section.get("secrets")}
        self.shared_sections = {key: value for key, value in context.items() if value}
        self.third_party_steps = frozenset(
            step.name for step in self.scenario.timeline if step.fault.toolkit_activity()
        )
        steps = {step.name for step in self.scenario.timeline}
        self.resolved = inline_definitions(self.scenario.resolved, steps)
        self._omit_abort_rules_naming(steps)

    def _omit_abort_rules_naming(self, steps: set[str]) -> None:
        """Remove the abort rules whose condition names one of these steps, and record each omission."""
        for number, rule in enumerate(self.resolved.get("abort", ()), 1):
            if mentions(rule.get("when"), steps):
                self.omit(f"abort rule {number}", "it names a step; select its nodes by name or group")
                self.resolved["abort"] = [other for other in self.resolved["abort"] if other is not rule]

    def omit(self, label: str, why: str) -> None:
        """Record an item that is omitted from the experiment."""
        self.left_out.append(Omission(label, why))

    def _parameters(self) -> dict[str, Any]:
        """Return the scenario's parameters that stay adjustable in the exported experiment.

        Those are the parameters that an embedded Chaos Toolkit part uses as a variable. Every other parameter
        has already been replaced by its value, which is recorded as an omission.
        """
        used = set(variables(self.scenario.resolved))
        for name, value in self.scenario.parameters.items():
            if name not in used:
                self.omit(f"parameter '{name}'", f"the value {value} is inlined; export again to change it")
        return {name: value for name, value in self.scenario.parameters.items() if name in used}

    def control(self) -> dict[str, Any]:
        """Build the Chaos Toolkit control (a plug-in) through which Seatrial takes part in the experiment.

        Its argument is the scenario without the timeline and the expectations. Those are exported separately,
        as the experiment's method and probes.
        """
        excluded = ("timeline", "expect", "about", "chaostoolkit", "resolved")
        embedded = {key: value for key, value in self.resolved.items() if key not in excluded}

        # The scenario's own Chaos Toolkit probes need the configuration and secrets.
        probe_providers = [probe["provider"] for probe in _probes(self.scenario.resolved)]
        if self.shared_sections and probe_providers:
            embedded["chaostoolkit"] = self.shared_sections

        # Relative paths and local modules can be resolved only from the scenario's folder.
        folder = self.scenario.folder
        network_has_paths = bool(_keys(embedded["network"]) & _PATH_KEYS)
        if network_has_paths or any(_is_local(probe_provider, folder) for probe_provider in probe_providers):
            embedded["resolved"] = {"folder": folder}
        if STANDARD in (origin := self.resolved.get(RESOLVED, {})):
            embedded[RESOLVED] = {**embedded.get(RESOLVED, {}), STANDARD: origin[STANDARD]}

        provider = {"type": "python", "module": f"{MODULES}.controls", "arguments": {"scenario": embedded}}
        return {"name": "seatrial", "provider": provider}

    def probes(self) -> Iterator[dict[str, Any]]:
        """Yield one probe per expectation.

        An expectation about a third-party activity is recorded as an omission instead.
        """
        raw = self.resolved.get("expect", ())
        for expectation, fields in zip(self.scenario.explicit, raw, strict=True):
            if expectation.of in self.third_party_steps:
                reason = (
                    f"'{expectation.of}' is run by Chaos Toolkit, "
                    "which does not report its end time to Seatrial"
                )
                self.omit(f"expectation '{expectation.name}'", reason)
            else:
                # A scenario always writes a literal ``$`` as ``$$``, but an experiment only sometimes does.
                literal_fields = unescape_dollars(fields)
                arguments = self._escape_dollars(literal_fields)
                yield seatrial_activity(
                    "probe", expectation.name, "probes.expect", arguments, tolerance=TOLERANCE
                )

    def method(self) -> Iterator[dict[str, Any]]:
        """Yield the timeline's steps, in start order, as the activities of the experiment's method.

        Chaos Toolkit runs these activities one after another. Most are Seatrial actions, which Seatrial
        schedules itself, so they start on time. A third-party activity starts only when the method reaches
        it, and so may a step that is timed relative to one. These *sequential* steps are timed by a pause
        before them.
        """
        names = (step.name for step in self.scenario.timeline)
        raw = dict(zip(names, self.resolved.get("timeline", ()), strict=True))
        previous_start_s, previous_step = 0.0, ""
        last_third_party_step = ""  # since the last step that Seatrial schedules
        ordered = in_order(self.scenario)
        if any(step.follows_recovery for step in self.scenario.timeline):  # it waits for the steps above it
            ordered.sort(key=lambda entry: list(raw).index(entry[1].name))
        for start_s, step in ordered:
            if step.measure:
                self.omit(f"'measure' of '{step.name}'", "an experiment has no undisturbed periods")
                raw[step.name] = {key: value for key, value in raw[step.name].items() if key != "measure"}
            schedule_fields = self._schedule_fields(step)
            if schedule_fields is not None:  # Seatrial can schedule the step
                if raw[step.name].keys().isdisjoint({"at", "when"}):  # such an action would start at once
                    schedule_fields = {"after_recovery": True}
                func, arguments = arguments_of({**raw[step.name], **schedule_fields, "name": step.name})
                yield seatrial_activity(
                    "action", step.name, f"actions.{func}", self._escape_dollars(arguments)
                )
                last_third_party_step = ""
            else:
                self.sequential_steps.add(step.name)
                self._note_inexact_start(
                    step, previous_step=previous_step, last_third_party_step=last_third_party_step
                )
                yield self._sequential_activity(step, raw[step.name], start_s - previous_start_s)
                if step.name in self.third_party_steps:
                    last_third_party_step = step.name
            previous_start_s, previous_step = start_s, step.name

    def _note_inexact_start(self, step: Step, *, previous_step: str, last_third_party_step: str) -> None:
        """Record an omission if a step that is timed by a pause may not start exactly on time.

        The cause is always a third-party activity, because its duration is unknown. ``previous_step`` is the
        step directly before this one in the method. ``last_third_party_step`` is the latest third-party
        activity, or "" if there is none since the last step that Seatrial schedules.
        """
        awaited_step = step.at.name if step.at is not None and step.at.anchor == "end" else ""
        if awaited_step in self.third_party_steps:
            if awaited_step == previous_step:
                return  # the pause begins exactly when the awaited activity ends
            uncertain_step = awaited_step
        else:
            # The pause begins only after that activity has ended, however long it takes.
            uncertain_step = last_third_party_step
        if uncertain_step:
            self.omit(f"exact start time of '{step.name}'", f"the duration of '{uncertain_step}' is unknown")

    def _schedule_fields(self, step: Step) -> dict[str, Any] | None:
        """Decide whether Seatrial can schedule a step in advance, and with which changes to its fields.

        Return an empty dict if the step needs no change, ``{"at": …}`` if its start time must be rewritten,
        and None if it cannot be scheduled.

        Seatrial cannot schedule a third-party activity, which starts when Chaos Toolkit reaches it. Nor can
        it count from a step that starts in that way (one of the ``sequential_steps``). It then tries to count
        from that step's own anchor: ``b + 2s`` becomes ``a + 5s`` if ``b`` starts at ``a + 3s``.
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
        rewritten_start = without(step, anchor_step)
        if rewritten_start is None or rewritten_start.name in self.sequential_steps:
            return None
        return {"at": str(rewritten_start)}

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
        """Protect the strings nested in an activity's arguments from Chaos Toolkit's variable substitution.

        Each ``$`` becomes ``$$``. Chaos Toolkit substitutes variables only if the experiment has a
        configuration or secrets (``shared_sections``), so without those the strings are unchanged.
        """
        if isinstance(arguments, Mapping):
            return {k: self._escape_dollars(v) for k, v in arguments.items()}
        if isinstance(arguments, list):
            return [self._escape_dollars(v) for v in arguments]
        if self.shared_sections and isinstance(arguments, str):
            return arguments.replace("$", "$$")
        return arguments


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
    """Return the keys of all mappings, at any depth, in part of a scenario."""
    keys: set[str] = set()
    if isinstance(raw, Mapping):
        for key, value in raw.items():
            keys.add(str(key))
            keys |= _keys(value)
    elif isinstance(raw, list | tuple):
        for item in raw:
            keys |= _keys(item)
    return keys
