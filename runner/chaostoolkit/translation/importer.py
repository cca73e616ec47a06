"""Imports a Chaos Toolkit experiment as a readable scenario, listing anything omitted.

This module maps experiment sections to scenario sections. ``method`` and ``hypothesis`` convert the
activities, and ``yaml_writer`` formats the YAML.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from faults.activity import Activity
from faults.fields import CLOCK_UNITS
from runner import yaml_writer
from runner.chaostoolkit import seatrial_activities
from runner.chaostoolkit.step_arguments import escape_dollars
from runner.chaostoolkit.translation import third_party
from runner.chaostoolkit.translation.experiment_parser import ExperimentError
from runner.chaostoolkit.translation.hypothesis import STEADY, Hypothesis
from runner.chaostoolkit.translation.method import Method
from runner.chaostoolkit.translation.omission import Omission
from runner.redaction import placeholders
from runner.scenario import load
from runner.scenario.document import yaml_parser
from runner.scenario.document.chaostoolkit_settings import ControlFields
from runner.scenario.document.name_resolution import AMOUNTS, RESERVED
from runner.scenario.document.secret_literals import conceal_document
from runner.scenario.document.top_level import TOP_KEYS, is_format_1
from runner.scenario.resolved_keys import RESOLVED

PLACEHOLDER_NETWORK = {
    "driver": "kubernetes",
    "namespace": "nowhere",
    "observe": "devnet",
    "nodes": {"group": "nobody", "find": {"statefulset": "nobody"}},
}
"""A placeholder with undiscovered nodes, for validating a scenario that has no network."""
NO_NETWORK = (
    "A scenario needs a network, which experiments do not define: write 'network: FILE' here, or name the "
    "file with --network."
)
UNREACHABLE_NOTE = (
    "If a service does not respond, its probe is unknown and the run is inconclusive; Chaos Toolkit "
    "reports 'deviated' instead."
)
FAILED_PROBE_NOTE = (
    "A failed probe in the timeline makes the run inconclusive; Chaos Toolkit only logs the failure."
)
_IMPORTED_KEYS = frozenset(
    {"title", "description", "method", "steady-state-hypothesis", "rollbacks"}
    | {"configuration", "secrets", "controls", "runtime"}
)
_STRATEGIES = (
    *("default", "before-method-only", "after-method-only", "during-method-only"),
    *("continuously", "skip"),
)
_OMISSION_REASONS = {
    "contributions": "scenarios have no equivalent setting",
    "dry": "use 'seatrial plan' for a dry run",
    "version": "the experiment format version does not apply to scenarios",
}


@dataclass(frozen=True)
class ImportResult:
    """The scenario text, the omitted items, and notes on differences in behaviour.

    ``complete`` is true if the scenario has a network.
    """

    text: str
    left_out: tuple[Omission, ...]
    notes: tuple[str, ...] = ()
    complete: bool = False


@dataclass
class _Import:
    """The state of an import in progress; ``data`` is the scenario so far."""

    experiment: Mapping[str, Any]
    data: dict[str, Any]
    activities: dict[str, Any] = field(default_factory=dict)
    """The activities by name, for resolving ``ref``."""
    left_out: list[Omission] = field(default_factory=list)
    notes: list[str] = field(default_factory=list)

    def omit(self, label: str, why: str) -> None:
        """Record an item that is omitted from the scenario."""
        self.left_out.append(Omission(label, why))

    def items(self, key: str) -> list[Any]:
        """Return the experiment's list under ``key``; record any other type as omitted."""
        value = self.experiment.get(key)
        if value is not None and not isinstance(value, list):
            self.omit(f"'{key}'", "not a list")
        return value if isinstance(value, list) else []


def import_(experiment: Mapping[str, Any], *, network: str = "", file: str = "scenario.yaml") -> ImportResult:
    """Convert an experiment, as returned by ``experiment_parser.read``, to a scenario.

    ``network`` is the path of a network file, relative to the output ``file``. A scenario without a network
    gets a comment that asks for one. Raises ExperimentError if the result is not a valid scenario.
    """
    state = _Import(experiment, _control_scenario(experiment))
    state.data.setdefault("seatrial", 1)
    if network:
        state.data["network"] = network
        state.data.pop(RESOLVED, None)
    reserved_names = _reserved_names(state.data.get("network"), file, state.data["seatrial"])
    _import_title(state)
    _import_timeline(state, reserved_names)
    _import_toolkit_section(state)
    _omit_remaining_keys(state)
    _conceal_secrets(state, file)
    text = _render(state)
    _validate(text, file, "network" in state.data)
    return ImportResult(text, tuple(state.left_out), tuple(state.notes), "network" in state.data)


def _conceal_secrets(state: _Import, file: str) -> None:
    """Leave the experiment's secrets out of the scenario, which is printed or committed."""
    state.data, _, _ = conceal_document(yaml_parser.of_data(state.data, file), {})
    if labels := placeholders.labels_in(state.data):
        state.notes.append(placeholders.request(labels))


def _control_scenario(experiment: Mapping[str, Any]) -> dict[str, Any]:
    """Return the partial scenario in the experiment's control, inline or loaded from a file."""
    source = seatrial_activities.scenario_argument(experiment)
    if not isinstance(source, str):
        return seatrial_activities.inline_scenario(experiment)
    loaded = load(Path(source))
    if loaded.scenario is None:
        raise ExperimentError(str(loaded.problems[0]))
    sections = {k: v for k, v in loaded.scenario.resolved.items() if k not in ("timeline", "expect", "about")}
    # Keep the file's folder, from which its relative paths start.
    return {**sections, RESOLVED: {"folder": loaded.scenario.folder}}


def _reserved_names(network: Any, file: str, version: Any) -> set[str]:
    """Return the names that steps cannot use: keywords, and the network's units, groups and nodes.

    Raises ExperimentError if ``network``, the scenario's value for that key, is invalid.
    """
    reserved = {*RESERVED, *AMOUNTS, *CLOCK_UNITS, STEADY}
    if network is None:
        return reserved
    loaded = load({"seatrial": version, "network": network}, file=file)
    if loaded.scenario is None:
        problem = loaded.problems[0]
        raise ExperimentError(problem.message if problem.file == file else str(problem))
    loaded_network = loaded.scenario.network
    for unit in loaded_network.units:
        reserved |= {unit, f"{unit}s"}  # a unit of time, such as "block", and its plural
    for group in loaded_network.groups:
        reserved |= {group.name, *group.members}
    return reserved


def _import_title(state: _Import) -> None:
    """Set the scenario's ``name`` and ``about`` from the title and description."""
    title = " ".join(str(state.experiment.get("title") or "").split())
    description = " ".join(str(state.experiment.get("description") or "").split())
    if "name" not in state.data:
        # The name is a slug of the title. If that loses information, the title goes into the description.
        if name := third_party.Names().make(title, otherwise="").replace("_", "-"):
            state.data["name"] = name
        if title and title != name and title not in description:
            description = f"{title}{'' if title[-1] in '.?!' else '.'} {description}".strip()
    if description and description != seatrial_activities.DEFAULT_DESCRIPTION:
        state.data["about"] = escape_dollars(description)


def _index_activities(state: _Import, probes: list[Any]) -> None:
    """Index the experiment's probes, method and rollbacks by name, to resolve ``ref``."""
    rollbacks = state.experiment.get("rollbacks")
    all_activities = [
        *probes,
        *state.experiment["method"],
        *(rollbacks if isinstance(rollbacks, list) else []),
    ]
    # The order is reversed so that the first of two equal names wins.
    state.activities |= {
        str(activity["name"]): activity
        for activity in reversed(all_activities)
        if isinstance(activity, Mapping) and activity.get("name")
    }


def _add_probe_notes(state: _Import, hypothesis: Hypothesis, method: Method) -> None:
    """Add the notes about probes that behave differently in a scenario."""
    if hypothesis.predicates:
        state.notes += hypothesis.notes
    if any(predicate["probe"]["provider"]["type"] == "http" for predicate in hypothesis.predicates):
        state.notes.append(UNREACHABLE_NOTE)
    if any(step.get("activity", {}).get("type") == "probe" for step in method.steps):
        state.notes.append(FAILED_PROBE_NOTE)


def _import_timeline(state: _Import, reserved_names: set[str]) -> None:
    """Convert the experiment's method to ``timeline``, and its steady-state hypothesis to ``expect``.

    In Chaos Toolkit, the method is the list of activities to run, and the hypothesis is the list of probes
    that must pass. No step gets a name from ``reserved_names``.
    """
    raw_hypothesis = state.experiment.get("steady-state-hypothesis") or {}
    hypothesis_fields = raw_hypothesis if isinstance(raw_hypothesis, Mapping) else {"probes": raw_hypothesis}
    probes = hypothesis_fields.get("probes")
    probes = probes if isinstance(probes, list) else []
    _index_activities(state, probes)
    arguments = seatrial_activities.Arguments.of(state.experiment)
    taken_names = reserved_names | seatrial_activities.names(state.experiment["method"])
    name_generator = third_party.Names(taken_names)
    # These two builders collect the converted steps and expectations, and record what they leave out.
    method = Method(
        name_generator, state.activities, state.left_out, arguments, may_follow=not is_format_1(state.data)
    )
    hypothesis = Hypothesis(state.activities, state.left_out, arguments)
    _convert_activities(state, probes, hypothesis, method)
    hypothesis.add_expectations(_hypothesis_strategy(state), method.steps, method.pause_s)
    _add_probe_notes(state, hypothesis, method)
    for key in hypothesis_fields:
        if key not in ("title", "probes"):
            state.omit(f"'{key}' of the hypothesis", "controls run only around activities and probes")
    if hypothesis.predicates:
        state.data["define"] = {**state.data.get("define", {}), STEADY: hypothesis.predicates}
    if method.steps:
        state.data["timeline"] = method.steps
    if hypothesis.expect:
        state.data["expect"] = hypothesis.expect


def _convert_activities(state: _Import, probes: list[Any], hypothesis: Hypothesis, method: Method) -> None:
    """Pass the hypothesis's ``probes`` and the method's activities to the builders that convert them."""
    for number, raw in enumerate(probes, 1):
        hypothesis.take(raw, number)
    for number, raw in enumerate(state.experiment["method"], 1):
        # Seatrial's own probes become expectations, even if they are in the method.
        if seatrial_activities.func_of(raw).startswith("probes."):
            hypothesis.take(raw, number)
        else:
            method.take(raw, number)


def _hypothesis_strategy(state: _Import) -> str:
    """Return the strategy that says when the hypothesis is checked. Record an unknown one as omitted."""
    strategy = _strategy(state, "hypothesis")
    if strategy not in _STRATEGIES:
        reason = f"treated as 'default'; the known strategies are {', '.join(_STRATEGIES)}"
        state.omit(f"the strategy '{strategy}' of the hypothesis", reason)
    return strategy


def _strategy(state: _Import, section: str) -> str:
    """Return the runtime strategy for the hypothesis or the rollbacks."""
    runtime = state.experiment.get("runtime")
    settings = runtime.get(section) if isinstance(runtime, Mapping) else None
    return str(settings.get("strategy") or "default") if isinstance(settings, Mapping) else "default"


def _import_toolkit_section(state: _Import) -> None:
    """Convert configuration, secrets, controls and rollbacks to the ``chaostoolkit`` section."""
    settings: dict[str, Any] = {}
    for key in ("configuration", "secrets"):
        section = state.experiment.get(key)
        if section and not isinstance(section, Mapping):
            state.omit(f"'{key}'", "not a mapping")
        elif section:
            settings[key] = section
    controls = [
        control
        for number, control in enumerate(state.items("controls"), 1)
        if _accept_control(state, control, number)
    ]
    converted = (
        _convert_rollback(state, rollback, number)
        for number, rollback in enumerate(state.items("rollbacks"), 1)
    )
    rollbacks = [rollback for rollback in converted if rollback is not None]
    if _strategy(state, "rollbacks") not in ("default", "always"):
        state.omit("the strategy of the rollbacks", "rollbacks always run at the end of a run")
    settings |= {k: v for k, v in (("controls", controls), ("rollbacks", rollbacks)) if v}
    state.data.pop("chaostoolkit", None)
    if settings:
        state.data["chaostoolkit"] = settings


def _accept_control(state: _Import, raw: Any, number: int) -> bool:
    """Return whether to import a Chaos Toolkit control; Seatrial's own control is not needed."""
    if seatrial_activities.func_of(raw) == "controls":
        return False
    name = raw.get("name") if isinstance(raw, Mapping) else None
    if problems := third_party.problems(raw, ControlFields):
        state.omit(f"control '{name}'" if name else f"control {number}", problems)
    return not problems


def _convert_rollback(state: _Import, raw: Any, number: int) -> dict[str, Any] | None:
    """Convert a rollback, or return None for Seatrial's own ``heal`` and for an invalid activity."""
    if seatrial_activities.func_of(raw) == "actions.heal":
        return None
    raw = third_party.resolve_ref(raw, state.activities)
    name = raw.get("name") if isinstance(raw, Mapping) else None
    label = f"rollback '{name}'" if name else f"rollback {number}"
    if isinstance(raw, Mapping) and raw.get("background") is True:
        state.omit(f"'background' of {label}", "rollbacks are run one after another")
        raw = {k: v for k, v in raw.items() if k != "background"}
    fields = third_party.supported_fields(raw, Activity, label, state.left_out)
    if fields is None:
        return None
    # "type: action" is the default, so it is left out.
    return {k: v for k, v in fields.items() if (k, v) != ("type", "action")}


def _omit_remaining_keys(state: _Import) -> None:
    """Record the remaining top-level keys as omitted."""
    for key, value in state.experiment.items():
        if key == "tags":
            tags = (
                [str(tag) for tag in value if tag != "seatrial"] if isinstance(value, list) else [str(value)]
            )
            if tags:
                state.omit(f"tags {', '.join(tags)}", "scenarios do not support tags")
        elif key == "extensions":
            for extension in state.items(key):
                name = extension.get("name") if isinstance(extension, Mapping) else extension
                if name != "seatrial":
                    state.omit(f"extension '{name}'", "the extension belongs to another tool")
        elif key not in _IMPORTED_KEYS:
            state.omit(f"'{key}'", _OMISSION_REASONS.get(key, "unknown experiment key"))


def _render(state: _Import) -> str:
    """Render the scenario, with omissions and notes as leading comments."""
    title = " ".join(str(state.experiment.get("title") or "").split())
    source = f"the experiment '{title}'" if title else "an experiment"
    lines = yaml_writer.comment(f"Generated by 'seatrial import' from {source} (Chaos Toolkit).")
    lines += ["# Left out:"] if state.left_out else []
    for item in state.left_out:
        first, *rest = yaml_writer.comment(str(item))
        # Turn the comment into a list item; ``[2:]`` removes each line's "# ".
        lines += [f"# - {first[2:]}", *(f"#   {line[2:]}" for line in rest)]
    for note in state.notes:
        lines += yaml_writer.comment(f"Note: {note}")
    for key in (*TOP_KEYS, RESOLVED):
        if key in ("timeline", "expect") and key in state.data:
            lines += yaml_writer.items(key, state.data[key])
        elif key in state.data:
            lines += yaml_writer.lines(key, state.data[key])
        elif key == "network":
            lines += yaml_writer.comment(NO_NETWORK)
    return "\n".join(lines) + "\n"


def _validate(text: str, file: str, has_network: bool) -> None:
    """Raise ExperimentError if the scenario is invalid; ``PLACEHOLDER_NETWORK`` fills a missing network."""
    if not has_network:
        text += "\n".join(yaml_writer.lines("network", PLACEHOLDER_NETWORK)) + "\n"
    problems = load(text.encode(), file=file).problems
    if problems:
        more = f" (and {len(problems) - 1} more)" if len(problems) > 1 else ""
        first = problems[0]
        source_line = text.splitlines()[first.line - 1].strip() if first.line else ""
        location = f", in: {source_line}" if source_line else ""
        message = re.sub(r"\s+", " ", first.message)
        hint = "" if has_network else " (define the nodes with --network FILE)"
        raise ExperimentError(f"cannot convert the experiment to a scenario: {message}{hint}{more}{location}")
