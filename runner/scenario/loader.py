"""Scenario loading: read the text, apply overrides and parameters, then run all checks."""

from __future__ import annotations

import hashlib
import json
import os
import re
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path
from typing import Any, Protocol

from faults.fault import NodeInfo
from runner.networks.base import Missing
from runner.scenario.document import overrides, parameters, secrets, yaml_parser
from runner.scenario.document.chaostoolkit_settings import is_toolkit_syntax
from runner.scenario.document.corrections import root_causes
from runner.scenario.document.empty_groups import drop_empty_groups
from runner.scenario.document.file_kinds import is_gate
from runner.scenario.document.guesses import rewrites
from runner.scenario.document.labelled_values import insert_labelled_values
from runner.scenario.document.nesting import nesting_hint
from runner.scenario.model import Network, Scenario
from runner.scenario.networks import discovery
from runner.scenario.portable.raw_steps import is_portable
from runner.scenario.problems import Loc, Position, Problem, Report, sort_problems, typo_hint_at
from runner.scenario.resolved_keys import RESOLVED
from runner.scenario.validation import Checker

DiscoveredNodes = Mapping[str, Sequence[NodeInfo]]
"""Group → its nodes."""


class Discovery(Protocol):
    """A node discovery function."""

    def __call__(self, network: Network, /, *, folder: str) -> DiscoveredNodes:
        """Return the nodes of each group. Relative paths are resolved against ``folder``."""


@dataclass(frozen=True)
class Loaded:
    """The result of loading a file: the scenario, or all its problems in file order.

    ``notes`` describes external inventory lookups, and is shown to the user before any host is touched.
    """

    scenario: Scenario | None
    problems: list[Problem]
    notes: Sequence[str] = ()


def load(
    path_or_text: str | Path | bytes | Mapping[str, Any],
    *,
    sets: Sequence[str] = (),
    params: Mapping[str, Any] | None = None,
    network: str | Path | None = None,
    file: str | None = None,
    survey: Discovery | None = None,
    allow_exec: bool = False,
) -> Loaded:
    """Load and validate a scenario. Invalid content yields problems, never an exception.

    ``path_or_text`` is a path, the text itself (bytes, a multi-line string or a JSON mapping), or data such
    as ``Scenario.resolved``. ``sets`` are ``PATH=VALUE`` overrides. ``params`` maps parameters to their
    values as text. ``network`` is a file that replaces the network. For text input, ``file`` gives the name
    shown in problems and the base of relative paths.
    Secrets are replaced by placeholders; see ``Scenario.secrets``.

    ``survey`` (``runner.networks.drivers.survey``) discovers the nodes of a network that only has selectors;
    the scenario is then validated again with those nodes. Without it, the nodes remain unknown (see
    ``Network.surveyed``). Its exceptions propagate, except that missing nodes are reported as problems.

    The files under ``predicates`` are executed only with ``allow_exec``; see ``Scenario.unavailable``.
    """
    problems: list[Problem] = []
    raw, shown_as, folder = _read_source(path_or_text, file, problems)
    if raw is None:
        return Loaded(None, problems)
    is_data = isinstance(path_or_text, Mapping)
    document = yaml_parser.of_data(path_or_text, shown_as) if is_data else yaml_parser.read(raw, shown_as)
    assembled = overrides.assemble(
        document,
        file=shown_as,
        folder=folder,
        sets=sets,
        network=str(network) if network is not None else None,
    )
    insert_labelled_values(assembled, params or {})
    params, secret_values = secrets.conceal(assembled, params or {})
    origin = _pop_origin(assembled)
    # Only a file with secrets is parsed again.
    sha256 = secrets.file_hash(raw) if secret_values else hashlib.sha256(raw).hexdigest()
    notes: list[str] = []
    scenario, errors = _check(assembled, params, origin, sha256, notes=notes, allow_exec=allow_exec)
    if scenario is not None and not scenario.network.surveyed and survey is not None:
        try:
            discovered = survey(scenario.network, folder=scenario.folder)
        except Missing as missing:
            errors = [_missing_node_problem(missing, assembled)]
        else:
            scenario, errors = _check(assembled, params, origin, sha256, discovered)
    if not is_data and document.data is None and not errors:
        errors = [Problem(shown_as, 1, 1, "the file is empty: a scenario begins with 'seatrial: 2'")]
    ordered = sort_problems(errors, shown_as)
    if scenario is None or ordered:
        return Loaded(None, ordered, notes)
    secret_values |= secrets.of_presets(scenario.resolved[RESOLVED].get("plugins"))
    return Loaded(replace(scenario, secrets=secret_values), ordered, notes)


def _missing_node_problem(missing: Missing, assembly: overrides.Assembly) -> Problem:
    """Convert a discovery error about missing nodes to a problem at the group that selects them."""
    network = assembly.document.data["network"]
    position = assembly.document.where(
        ("network", *discovery.group_path(network, missing.group), missing.key)
    )
    return Problem(position.file, position.line, position.column, str(missing))


def _read_source(
    source: str | Path | bytes | Mapping[str, Any], file: str | None, problems: list[Problem]
) -> tuple[bytes | None, str, Path]:
    """Return the input bytes, the file name shown in problems, and the base of relative paths."""
    if isinstance(source, Mapping):
        source = json.dumps(source)
    if isinstance(source, str):
        is_content = "\n" in source or source.lstrip().startswith("{") or not source.strip()
        if not is_content:
            source = Path(source)
    if isinstance(source, Path):
        shown_as = file or str(source)
        return overrides.read_file(source, shown_as, problems), shown_as, source.parent
    name = file or "scenario"
    folder = Path(file).parent if file else Path()
    content = source if isinstance(source, bytes) else source.encode("utf-8", "surrogatepass")
    return content, name, folder


def _pop_origin(assembly: overrides.Assembly) -> Mapping[str, Any]:
    """Remove and return the record of where a stored scenario came from; empty for any other document.

    Runs and ``explore`` store a copy of their scenario in another folder. Relative paths in the copy must
    still resolve as in the original, so this function also restores their base folders: ``assembly.home`` for
    the scenario's own paths, and ``assembly.folder`` for the network's.
    """
    data = assembly.document.data
    if not isinstance(data, dict) or not isinstance(data.get(RESOLVED), dict):
        return {}
    origin: Mapping[str, Any] = data.pop(RESOLVED)
    if "search" in origin:
        # 'explore' stored this scenario. It recorded ``home`` relative to the search's output folder, so that
        # path is valid only if the file has not been moved out of that folder.
        is_in_search_folder = assembly.home.resolve().name == origin["search"]
        if is_in_search_folder:
            assembly.home = Path(os.path.normpath(assembly.home.resolve() / str(origin.get("home", "."))))
        assembly.folder = assembly.home / str(origin.get("folder", "."))
        return origin
    if isinstance(origin.get("folder"), str):
        assembly.folder = Path(origin["folder"])
    if isinstance(origin.get("home"), str):
        assembly.home = Path(origin["home"])
    return origin


def _check(
    assembly: overrides.Assembly,
    params: Mapping[str, Any],
    origin: Mapping[str, Any],
    sha256: str,
    discovered: DiscoveredNodes | None = None,
    *,
    notes: list[str] | None = None,
    allow_exec: bool = False,
) -> tuple[Scenario | None, list[Problem]]:
    """Substitute the parameters into an assembled document, and validate the result.

    Return the scenario, or None if it is invalid, and all problems.

    ``origin`` (where a stored scenario came from) and ``sha256`` (the input's hash) are passed on to the
    scenario. ``discovered`` has the nodes that discovery found, if it has run. The results of inventory
    lookups are appended to ``notes``.
    """
    document = assembly.document
    scenario, report = _validate(assembly, params, origin, sha256, discovered, allow_exec=allow_exec)
    if notes is not None:
        notes += report.notes
    if not report.causes or not isinstance(document.data, dict):
        return scenario, report.found

    def check(edited: yaml_parser.Document) -> Report:
        copy = overrides.with_network(replace(assembly, document=edited, overridden=[*assembly.overridden]))
        return _validate(copy, params, origin, sha256, discovered, allow_exec=False)[1]

    return None, root_causes(document, report, check, rewrites)


def _validate(
    assembly: overrides.Assembly,
    params: Mapping[str, Any],
    origin: Mapping[str, Any],
    sha256: str,
    discovered: DiscoveredNodes | None,
    *,
    allow_exec: bool,
) -> tuple[Scenario | None, Report]:
    if is_portable(assembly.document.data):
        from runner.scenario.portable.rewriting import validate_fitted  # slow to import

        return validate_fitted(
            assembly, lambda plain: _validate_plain(plain, params, origin, sha256, discovered, allow_exec)
        )
    return _validate_plain(assembly, params, origin, sha256, discovered, allow_exec)


def _validate_plain(
    assembly: overrides.Assembly,
    params: Mapping[str, Any],
    origin: Mapping[str, Any],
    sha256: str,
    discovered: DiscoveredNodes | None,
    allow_exec: bool,
) -> tuple[Scenario | None, Report]:
    document = replace(assembly.document, problems=list(assembly.document.problems))
    assembly = replace(assembly, document=document)
    report = Report(document.where, found=document.problems, misplaced=partial(nesting_hint, document))
    # The parser has already reported some positions. Marking them as settled suppresses follow-on errors.
    report.settled.update(
        Position(problem.file, problem.line, problem.column) for problem in document.problems
    )
    report.positions.update(report.settled)
    if not _check_document_kind(document.data, report):
        return None, report
    if document.problems and document.data == {}:  # nothing was parsed, so further errors would be noise
        return None, report
    if document.problems and assembly.network_file and document.data.get("network") is None:
        return None, report
    substitution = _build_substitution(assembly, params, report)
    data = substitution.document(document.data)
    drop_empty_groups(data, document)
    report.note = partial(_value_hint, data, substitution)  # appended to each later message
    _report_unused(assembly, substitution, report)
    report_null_values(data, (), report)
    if discovered is not None:
        data["network"] = discovery.insert_discovered(data["network"], discovered)
    checker = Checker(
        assembly, data, report, dict(substitution.values), origin, sha256, spellings=substitution.spellings
    )
    scenario = checker.scenario(allow_exec=allow_exec)
    _drop_repeats_per_parameter(report, substitution)
    return scenario and replace(scenario, used_parameters=substitution.effective), report


def _drop_repeats_per_parameter(report: Report, substitution: parameters.Substitution) -> None:
    reported = {name for name, value in substitution.values.items() if _parameter_value_problem(name, value)}
    for problem, cause in list(report.causes.items()):
        name = None if cause.is_key else substitution.came_from.get(cause.loc)
        if name in reported:
            report.found.remove(problem)
            del report.causes[problem]
        elif name:
            reported.add(name)


def _check_document_kind(data: Any, report: Report) -> bool:
    """Return whether parsed YAML can be a scenario. If it is not empty and cannot be one, report why."""
    if not isinstance(data, dict):
        if data is not None:
            report.add((), "a scenario must be a mapping: 'seatrial: 2', 'network: …', 'timeline: …'")
        return False
    if is_gate(data):
        report.add(("gate",), "this is a gate file, not a scenario: run it with 'seatrial gate'", key=True)
        return False
    if "driver" in data and "network" not in data:
        text = (
            "this is a network file, not a scenario: use it with 'network: FILE' in a scenario, or with "
            "--network"
        )
        if "seatrial" in data:
            text = "a network file has no 'seatrial' key: remove it, or indent the rest under 'network:'"
        report.add(("seatrial" if "seatrial" in data else "driver",), text, key=True)
        return False
    return True


def _value_hint(data: Any, substitution: parameters.Substitution, loc: Loc) -> str:
    """Return a hint for an invalid value: its source parameter, or hard-to-spot characters in it."""
    if loc in substitution.came_from:
        return f" (the value of ${substitution.came_from[loc]}){typo_hint_at(data, loc)}"
    return typo_hint_at(data, loc)


def _build_substitution(
    assembly: overrides.Assembly, params: Mapping[str, Any], report: Report
) -> parameters.Substitution:
    """Validate the parameters, with their overrides, and return the substitution that applies them."""
    raw = assembly.document.data.get("parameters")
    if raw is not None and not isinstance(raw, dict):
        report.add(("parameters",), "'parameters' must be a mapping, such as {lasting: 30s}")
    values, positions = overrides.parameters_of(assembly, params)
    for name, value in values.items():
        position = positions[name]
        if not re.fullmatch(r"[a-z][a-z0-9_-]*", name):
            report.add(
                ("parameters", name),
                f"'{name}' is not a valid name: use lowercase letters, digits, _ and -, starting with a "
                "letter",
                key=True,
            )
        elif name in parameters.NODE_VARIABLES or name.startswith("port_"):
            report.add(
                ("parameters", name), f"'${name}' is a built-in node variable: rename the parameter", key=True
            )
        # The value may come from ``--param``, so report it at its own position.
        if message := _parameter_value_problem(name, value):
            report.found.append(Problem(position.file, position.line, position.column, message))
    unescaped = {
        parameter: _unescape_dollars(raw_value)
        for parameter, raw_value in values.items()
        if raw_value is not None
    }
    return parameters.Substitution(
        unescaped,
        report,
        _parameter_texts(assembly, params, values),
        used=assembly.indirectly_used & unescaped.keys(),
        labelled=assembly.labelled,
        is_network_swapped=assembly.swapped,
        reported_names={
            name
            for name in params.keys() - unescaped.keys()
            if overrides.is_network_parameter(assembly, name)
        },
    )


def _unescape_dollars(value: Any) -> Any:
    return value.replace("$$", "$") if isinstance(value, str) else value


def _parameter_value_problem(name: str, value: Any) -> str:
    """Return why a value is not valid for the parameter ``name``, or "" if it is valid."""
    if isinstance(value, dict):
        return f"parameter '{name}' must be one value, not a mapping: label such values in 'sweep'"
    # Look for ``$name`` or ``${name}``; ``$$`` is an escaped dollar sign.
    if isinstance(value, str) and re.search(r"\$[a-z{]", value.replace("$$", "")):
        return f"parameter '{name}' cannot refer to another parameter: write its value"
    return ""


def _parameter_texts(
    assembly: overrides.Assembly, params: Mapping[str, Any], values: Mapping[str, Any]
) -> dict[str, str]:
    """Return the parameters' values as written, before YAML converted them to numbers."""
    # The ``--param`` values in ``params`` win.
    file_texts = {name: assembly.document.scalar_texts.get(("parameters", name)) for name in values}
    texts = {**file_texts, **params}
    return {name: text for name, text in texts.items() if name in values and isinstance(text, str)}


def _report_unused(
    assembly: overrides.Assembly, substitution: parameters.Substitution, report: Report
) -> None:
    """Report unused parameters, unless an override or another network may have removed the use."""
    if assembly.swapped or assembly.overridden:
        return
    for name in substitution.values:
        if name not in substitution.used:
            report.add_unused(("parameters", name), f"parameter '{name}' is never used")


def report_null_values(data: Any, loc: Loc, report: Report) -> None:
    """Report keys and list items without a value, which YAML parses as null.

    JSON payloads and Chaos Toolkit sections may contain null, and ``sweep`` has its own checks.
    """
    if parameters.is_payload(loc):
        return
    if not isinstance(data, dict | list):
        return
    items: Iterable[tuple[Any, Any]] = data.items() if isinstance(data, dict) else enumerate(data)
    for key, value in items:
        child_loc = (*loc, key)
        if value is None and not report.found_at(child_loc):
            message = f"'{key}' has no value" if isinstance(key, str) else "this list item has no value"
            report.add(child_loc, message, key=True)
            # Suppress follow-on errors at both the value and its key.
            report.settled.update((report.value_position(child_loc), report.key_position(child_loc)))
            report.dropped.add(child_loc)
            if len(loc) > 1:
                report.incomplete.add(loc)
        elif (
            isinstance(value, dict | list)
            and child_loc != ("sweep",)
            and not is_toolkit_syntax(child_loc, value)
        ):
            report_null_values(value, child_loc, report)
