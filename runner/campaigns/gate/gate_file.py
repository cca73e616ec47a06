"""Reads and validates a gate file and its scenarios, reporting all problems at once."""

from __future__ import annotations

import itertools
import json
import math
import os
from collections import defaultdict
from collections.abc import Container, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import partial
from pathlib import Path
from typing import Any

import runner.predicates.predicate
from runner.campaigns.gate import network_support
from runner.campaigns.gate.candidate import scope
from runner.campaigns.gate.candidate.gaps import known_gaps
from runner.campaigns.gate.candidate.installation import candidate_of, on_candidate
from runner.campaigns.gate.candidate.shared_trials import joined, scenario_names
from runner.campaigns.gate.candidate.waiver_lists import accepted_differences, place_of
from runner.campaigns.gate.controls import with_controls_marked
from runner.campaigns.gate.gate_fields import MAX_GATE_TRIALS, GateFields, ResetFields, SeriesFields
from runner.campaigns.gate.warnings import warnings
from runner.campaigns.model import Gate, Reset, Rules, Series
from runner.campaigns.trials import network_reset
from runner.campaigns.trials.never_rule import checked_predicates, windowed_predicates
from runner.engine.gate_check import HostNeeds
from runner.networks.deploy.variables import is_isolated
from runner.networks.drivers import driver_keys
from runner.plan.validate.host_requirements import step_requirements
from runner.records.blind_spots import DEFECTS
from runner.records.built_in_rules import BY_FILE_FORMAT
from runner.records.difference_waivers import ACCEPT
from runner.records.gate_gaps import GapCause
from runner.scenario.document import yaml_parser
from runner.scenario.document.corrections import root_causes
from runner.scenario.document.overrides import read_file
from runner.scenario.document.parameters import format_scalar
from runner.scenario.document.pydantic_errors import validate_model
from runner.scenario.document.secrets import file_hash
from runner.scenario.loader import Discovery, Loaded, load, report_null_values
from runner.scenario.model import Network, Scenario
from runner.scenario.portable.traits import NoDataFolder, Traits, Unsupported
from runner.scenario.problems import Loc, Problem, Report, nearest_or_all, sort_problems, typo_hint_at

LAST = "last"
"""The ``baseline`` value that selects the latest launched gate of the same name."""


@dataclass(frozen=True)
class LoadedGate:
    """The result of reading a gate file: the gate or its problems, plus warnings."""

    gate: Gate | None
    problems: Sequence[Problem]
    warnings: Sequence[str] = ()
    scenarios: Mapping[str, Scenario] = field(default_factory=dict)
    """The scenario of each series."""
    left_out_files: frozenset[Path] = frozenset()
    """The resolved paths of the scenarios that the gate leaves out."""
    missing: Sequence[Problem] = ()
    """Requirements that this machine lacks; the machine that runs the gate may have them."""
    notes: Sequence[str] = ()
    """The loader's notes on values that it looked up; see ``Loaded``."""


def read_gate(
    path: Path,
    *,
    network: Path | None = None,
    survey: Discovery | None = None,
    allow_exec: bool = False,
    params: Mapping[str, str] | None = None,
    only: Sequence[str] = (),
) -> LoadedGate:
    """Read a gate file and its scenarios; ``network`` overrides every scenario's network.

    Each of ``params`` applies to the scenarios that declare it. ``only`` selects scenarios by their names.
    Exceptions from ``survey`` propagate.
    """
    problems: list[Problem] = []
    raw = read_file(path, str(path), problems)
    if raw is None:
        return LoadedGate(None, problems)
    document = yaml_parser.read(raw, str(path))
    fields, report = _read_fields(document)
    if fields is None or report.found:
        problems = root_causes(document, report, lambda edited: _read_fields(edited)[1])
        return LoadedGate(None, sort_problems(problems, str(path)))

    network_path = str(network.absolute()) if network else ""
    params = dict(params or {})
    survey = survey and network_support.once_per_network(survey)
    reader = _Reader(path.parent, fields, document, report, survey, network_path, params, allow_exec)
    only, spared = reader.select(only)
    series = [] if report.found else reader.series(spared)
    if not (report.found or only):  # a scenario that was not loaded may have declared them
        _check_params(params, reader.declared, reader.scenarios, report)
    if not (series or reader.unmet or report.found):
        reasons = "; ".join(f"{name}: {reason}" for name, reason in reader.left_out.items())
        report.add(("scenarios",), f"the network supports none of the scenarios ({reasons})", key=True)
    if reader.base and not report.found:
        former_names = (item.formerly for item in fields.scenarios)
        report.found += scope.unknown_skips(reader.base, [*reader.names, *filter(None, former_names)])
    notes = tuple(dict.fromkeys(report.notes))
    _check_never(fields.rules.never, {} if only else reader.scenarios, report)
    _check_covers(fields.rules.covers, report)
    if report.found:
        return LoadedGate(None, sort_problems(report.found, str(path)), notes=notes)

    gate = _build_gate(path, raw, fields, series, network_path)
    gate = replace(gate, params=params, left_out=reader.left_out, only=only)
    gate = _with_scope(gate, fields, reader)
    gate_warnings = list(warnings(gate, reader.scenarios, has_network=bool(fields.network)))
    return LoadedGate(
        gate,
        problems=(),
        warnings=gate_warnings,
        scenarios=reader.scenarios,
        left_out_files=frozenset(reader.left_out_files),
        missing=_reset_problems(gate, report),
        notes=notes,
    )


def _read_fields(document: yaml_parser.Document) -> tuple[GateFields | None, Report]:
    report = Report(document.where, partial(typo_hint_at, document.data), list(document.problems))
    if not isinstance(document.data, dict):
        if not document.problems:
            text = "a gate file must be a mapping with 'seatrial: 2', 'gate: NAME', 'scenarios: …', 'pass: …'"
            report.add((), text)
        return None, report
    if "driver" in document.data and "gate" not in document.data:
        text = "this is a network file, not a gate: pass it to the standard gate with --network"
        report.add(("driver",), text, key=True)
        return None, report
    if _report_adapt(document.data, report):
        return None, report
    report_null_values(document.data, (), report)
    return validate_model(GateFields, document.data, (), report, what="a gate"), report


def _report_adapt(data: Mapping[str, Any], report: Report) -> bool:
    """Report the first entry with ``adapt``, and return whether there is one."""
    entries = data["scenarios"] if isinstance(data.get("scenarios"), list) else []
    for index, entry in enumerate(entries):
        if isinstance(entry, dict) and "adapt" in entry:
            text = (
                "'adapt' has been removed: each scenario file now says what it needs and whom it hits. "
                "Deleting only the key would weaken the gate. Run 'seatrial init --from standard' in an "
                "empty folder. If this gate is a copy of the standard gate, repeat your edits in the new "
                "copy. For a scenario of your own, the new copy's README.md lists the keys that replace "
                "each value of 'adapt'"
            )
            report.add(("scenarios", index, "adapt"), text, key=True)
            return True
    return False


def _with_scope(gate: Gate, fields: GateFields, reader: _Reader) -> Gate:
    is_standard = gate.name == scope.STANDARD
    if reader.base is None:
        return replace(gate, caveats=tuple(scope.without_candidate(reader.scenarios.values())))
    missing = scope.missing_from_copy(reader.names) if is_standard else {}
    return replace(
        gate,
        candidate=candidate_of(Traits(reader.base)),
        caveats=(
            *scope.caveats(reader.base),
            *(text for one in gate.series for text in scope.of_series(one)),
        ),
        left_out={**gate.left_out, **missing},
        gaps=tuple(known_gaps(reader.base.network, reader.scenarios, reader.unmet)),
        accept=accepted_differences(reader.base),
        accept_place=place_of(ACCEPT, reader.base),
        waive_place=place_of("waive", reader.base),
        auto_jobs="parallel" not in fields.limits.model_fields_set,
    )


def _build_gate(
    path: Path, raw: bytes, fields: GateFields, series: Sequence[Series], network_path: str
) -> Gate:
    """Build a gate from the validated ``fields`` of the file at ``path``, whose content is ``raw``.

    ``network_path``, unless empty, is a file that overrides every scenario's network.
    """
    limits, rules, built_in = fields.limits, fields.rules, BY_FILE_FORMAT[fields.seatrial]
    return Gate(
        name=fields.gate,
        series=tuple(series),
        rules=Rules(
            rules.held, rules.never, rules.inconclusive, rules.slower, rules.covers, built_in=built_in
        ),
        about=fields.about,
        undisturbed=fields.undisturbed,
        brief=fields.brief,
        baseline=_baseline(path.parent, fields.baseline) if fields.baseline else "",
        reset=_reset(fields.reset) if fields.reset else None,
        time_s=limits.time.seconds() if limits.time else None,
        parallel=limits.parallel,
        network=network_path,
        file=str(path.absolute()),
        sha256=file_hash(raw),
        folder=str(path.parent.absolute()),
    )


def _absolute_path(folder: Path, name: str) -> str:
    return str((folder / os.path.expanduser(name)).absolute())


def _baseline(folder: Path, name: str) -> str:
    """Resolve a baseline's path. ``last`` is a keyword unless such a path exists."""
    path = _absolute_path(folder, name)
    return LAST if name.lower() == LAST and not os.path.exists(path) else path


def _reset(fields: ResetFields) -> Reset:
    """Build the reset command, expanding ``~`` because it runs without a shell."""
    return Reset(tuple(map(os.path.expanduser, fields.run)), fields.within.seconds())


@dataclass
class _Reader:
    """Reads the scenarios of a gate; each combination of scenario, network and values is checked."""

    _folder: Path
    _fields: GateFields
    _document: yaml_parser.Document
    _report: Report
    _survey: Discovery | None
    _network: str
    _params: Mapping[str, str]
    _allow_exec: bool
    scenarios: dict[str, Scenario] = field(default_factory=dict)
    declared: list[str] = field(default_factory=list)
    """The parameters of all scenarios, and those that their network files use."""
    left_out: dict[str, str] = field(default_factory=dict)
    left_out_files: set[Path] = field(default_factory=set)
    unmet: dict[GapCause, list[str]] = field(default_factory=lambda: defaultdict(list))
    """Those of ``left_out`` that lack only a line in the network file, by cause."""
    base: Scenario | None = None
    """With ``candidate``, the network that the scenarios share."""
    _waivers: dict[str, Any] = field(default_factory=dict)
    """The ``waive`` of each scenario's network, as declared."""
    _spared: list[str] = field(default_factory=list)
    _invalid_networks: set[str] = field(default_factory=set)
    _bases: dict[str, Loaded] = field(default_factory=dict)

    @property
    def names(self) -> list[str]:
        """The names of the scenarios that run or are left out."""
        return [*scenario_names(self.scenarios), *self.left_out, *self._spared]

    def select(self, only: Sequence[str]) -> tuple[tuple[str, ...], Container[int]]:
        """Return the scenarios that ``--only`` names, and the positions of the entries that do not run."""
        wanted = tuple(dict.fromkeys(scenario_names(only)))
        if not wanted:
            return (), ()
        items = self._fields.scenarios
        names = [_name_of(item, _raw_scenario(_absolute_path(self._folder, item.file))) for item in items]
        for name in (name for name in wanted if name not in names):
            text = f"the gate has no such scenario{nearest_or_all(name, names)}"
            self._report.found.append(Problem(f"--only {name}", 0, 0, text))
        runs: list[bool] = []
        for name, item in zip(names, items, strict=True):
            # An entry that stands in for the one above it, or confirms its result, goes with that one.
            runs.append(name in wanted or ((item.instead or not item.times) and any(runs[-1:])))
        self._spared += (name for name, does in zip(names, runs, strict=True) if not does)
        return wanted, {index for index, does in enumerate(runs) if not does}

    def series(self, spared: Container[int] = ()) -> list[Series]:
        """Return the series of all entries but the ``spared``, with sweeps in the order of their values."""
        expanded: list[Series] = []
        total, is_covered = 0, False
        hosts: dict[str, int] = {}
        for index, item in enumerate(self._fields.scenarios):
            loc: Loc = ("scenarios", index)
            if item.instead and not (index and self._fields.scenarios[index - 1].optional):
                self._report.add((*loc, "instead"), "'instead' needs an entry with 'optional: true' above it")
            if index in spared or (item.instead and is_covered):
                is_covered &= index not in spared
                continue
            loaded = self._load_entry(item, loc)
            is_covered = bool(loaded)
            for scenario, plain_series in loaded:
                if item.sweep is True and not scenario.sweep:
                    self._report.add(
                        (*loc, "sweep"),
                        f"{item.file} has no 'sweep' section; add one, such as "
                        "sweep: {lasting: [10s, 30s]}",
                    )
                swept = scenario.sweep if item.sweep is True else {}
                sweep = {name: values for name, values in swept.items() if name not in self._params}
                # Each combination runs ``times`` trials, and ``undisturbed`` control trials without faults.
                total += math.prod(map(len, sweep.values())) * (item.times + self._fields.undisturbed)
                if total > MAX_GATE_TRIALS:
                    self._report.add(
                        ("scenarios",),
                        f"the gate has more than {MAX_GATE_TRIALS} trials: lower 'times' or the sweep",
                    )
                    return expanded
                entry_series = expand_sweep(plain_series, sweep) if sweep else [plain_series]
                entry_series = with_controls_marked(entry_series, scenario, loc, self._report)
                expanded += self._register_series(entry_series, scenario, loc)
                if item.trial and not (sweep or self._report.found):
                    self._share_trial(expanded, hosts.setdefault(item.trial, len(expanded) - 1))
        return expanded

    def _share_trial(self, expanded: list[Series], host: int) -> None:
        """Append the faults of the last series to the one at ``host``, if the result is valid."""
        first, second = expanded[host], expanded[-1]
        if first is second or first.optional or second.optional:  # a host must not drop both for one
            return
        one, other = (self._waivers.get(name) for name in (scenario_names([first.name])[0], second.name))
        if one != other or not (both := joined(first, second, self.scenarios)):
            return
        both = replace(both, host_needs=(*first.host_needs, *second.host_needs))
        if scenario := network_support.load_series(both, self._survey, allow_exec=self._allow_exec).scenario:
            del self.scenarios[first.name], self.scenarios[expanded.pop().name]
            expanded[host], self.scenarios[both.name] = both, scenario

    def _register_series(self, entry_series: Sequence[Series], scenario: Scenario, loc: Loc) -> list[Series]:
        """Record ``scenario`` in ``scenarios`` under the name of each series, and return those series.

        Stop at the first name that is already taken, and report it at ``loc``.
        """
        registered = []
        for series in entry_series:
            if series.name in self.scenarios:
                text = f"duplicate scenario name '{series.name}': give this entry a unique 'name'"
                self._report.add(loc, text)
                break
            self.scenarios[series.name] = scenario
            registered.append(series)
        return registered

    def _load_entry(self, item: SeriesFields, loc: Loc) -> list[tuple[Scenario, Series]]:
        """Return the valid series of a ``scenarios`` entry that are not left out."""
        raw = _raw_scenario(_absolute_path(self._folder, item.file))
        series = self._unloaded_series(item, raw, loc)
        if _network_file(series, raw) in self._invalid_networks:
            return []
        if self._fields.candidate:
            variants = self._on_candidate(series, raw, item, loc)
        else:
            variants = self._each_version(series, raw, loc) if item.sweep == "versions" else [series]
            if item.trial:
                self._report.add((*loc, "trial"), "'trial' needs 'candidate: true' in the gate", key=True)
        loaded = [pair for one in variants if (pair := self._load_series(one, raw, item, loc))]
        if not item.times and any(not one.compares for _, one in loaded):
            text = "'times: 0' is only for a scenario that compares versions in a gate with 'candidate: true'"
            self._report.add((*loc, "times"), f"{text}: write 1 or more, or remove the entry")
        if series.name in self.left_out:
            self.left_out_files.add(Path(series.file).resolve())
            if not item.times:  # it might never have run, so it is no limit of a launch
                del self.left_out[series.name]
                self._spared.append(series.name)
        if not self._fields.candidate:
            return loaded
        return [(scenario, _with_host_needs(scenario, one, item)) for scenario, one in loaded]

    def _on_candidate(
        self, series: Series, raw: Mapping[str, Any], item: SeriesFields, loc: Loc
    ) -> list[Series]:
        """Return the series fitted to the network, unless it is left out or has reported errors."""
        content = network_support.with_overrides(series, raw)
        if (key := network_support.base_key(series, raw)) not in self._bases:
            self._bases[key] = network_support.load_base(series, raw, self._survey)
        loaded = self._bases[key]
        if not (content and (base := loaded.scenario)):
            problems = network_support.load_series(series, self._survey).problems or loaded.problems
            self._report_scenario_problems(
                loaded.problems if content and series.network else problems, _network_file(series, raw), loc
            )
            return []
        self.base = self.base or base
        self._waivers[series.name] = base.resolved["network"].get("waive")
        if self._fields.seatrial != 2 or content.get("seatrial") != 2:
            self._report.add(loc, "'candidate' needs 'seatrial: 2' in the gate and in its scenarios")
        elif Traits(base).last_versions != Traits(self.base).last_versions:
            self._report.add(loc, "'candidate' needs the same 'versions' in every scenario: pass --network")
        elif byzantine := next((group.name for group in base.network.groups if group.byzantine), ""):
            text = f"a gate checks its candidate at every node, but the group '{byzantine}' is Byzantine"
            file = _network_file(series, raw) or series.file
            self._invalid_networks.add(file)
            self._report.found.append(Problem(file, 0, 0, f"{text}: remove 'byzantine', or that group"))
        elif not network_support.is_well_formed(content):
            if problems := network_support.load_series(series, self._survey).problems:
                self._report_scenario_problems(problems, _network_file(series, raw), loc)
            else:
                self._report.add(loc, f"{item.file} needs a timeline with at least one step")
        else:
            try:
                if reason_to_skip := Traits(base).skips.get(item.formerly or ""):
                    raise Unsupported(reason_to_skip)
                return [on_candidate(series, content, Traits(base))]
            except Unsupported as reason:
                self.left_out[series.name] = str(reason)
                if isinstance(reason, NoDataFolder) and item.times:
                    self.unmet["no_data"].append(series.name)
                if not item.optional:
                    text = f"{item.file} is not supported, because {reason}; add 'optional: true'"
                    self._report.add(loc, text)
        return []

    def _unloaded_series(self, item: SeriesFields, raw: Mapping[str, Any], loc: Loc) -> Series:
        network_path = self._network_path(item, raw)
        overrides = {
            name: self._format_argument(value, (*loc, "set", name)) for name, value in item.set.items()
        }
        values = overrides | dict(self._params)
        declared = [*raw["parameters"]] if isinstance(raw.get("parameters"), dict) else []
        declared += network_support.network_parameters(raw, network_path, list(values))
        self.declared += [name for name in dict.fromkeys(declared) if name not in self.declared]
        return Series(
            name=_name_of(item, raw),
            file=_absolute_path(self._folder, item.file),
            times=item.times,
            network=network_path,
            # An override of a declared parameter acts like ``--param``, and any other like ``--set``.
            params={name: value for name, value in values.items() if name in declared},
            sets={name: value for name, value in overrides.items() if name not in declared},
            optional=item.optional,
        )

    def _each_version(self, series: Series, raw: Mapping[str, Any], loc: Loc) -> list[Series]:
        """Return a series for each declared version, or the given one if loading it will report a problem."""
        steps = raw["timeline"] if isinstance(raw.get("timeline"), list) else []
        upgrades = [
            (f"timeline.{index}.upgrade", step["upgrade"])
            for index, step in enumerate(steps)
            if isinstance(step, dict) and isinstance(step.get("upgrade"), dict)
        ]
        if raw and not upgrades:
            self._report.add((*loc, "sweep"), f"'{series.name}' has no 'upgrade' step to install a version")
        network = network_support.network_of(series, raw, self._survey) if upgrades else None
        variants = []
        for version, groups in network_support.versions_of(network).items() if network else ():
            path, upgrade = upgrades[0]
            sets = {f"{path}.of": json.dumps(groups)} if "of" not in upgrade else {}
            sets |= {**series.sets, f"{path}.to": json.dumps(version)}
            variants.append(replace(series, sets=sets, values={"version": version}))
        return variants or [series]

    def _load_series(
        self, series: Series, raw: Mapping[str, Any], item: SeriesFields, loc: Loc
    ) -> tuple[Scenario, Series] | None:
        """Complete a series from its scenario. Return None if it is left out, or has reported errors."""
        file, network = series.file, series.network or None
        loaded = network_support.load_series(series, self._survey, allow_exec=self._allow_exec)
        self._report.notes += loaded.notes
        scenario = loaded.scenario
        title = item.name or (scenario.name if scenario else series.name)
        name = " ".join([title, *(f"{key}={value}" for key, value in series.values.items())])
        if series.optional and (
            reason := network_support.why_unsupported(
                series, raw, loaded, self._survey, allow_exec=self._allow_exec
            )
        ):
            is_unversioned = item.sweep == "versions" and not series.values
            self.left_out[name] = "no running group declares 'versions'" if is_unversioned else reason
            is_gap = self._fields.candidate and item.times
            if is_gap and scenario and network_support.lacks_only_start_command(scenario):
                self.unmet["no_start"].append(name)
            return None
        if loaded.problems and self._fields.candidate:  # the fitted timeline has no lines to point at
            as_written = network_support.load_series(
                replace(series, sets={}, timelines={}), self._survey
            ).problems
            placed = {one.message: one for one in as_written}
            loaded = replace(loaded, problems=[placed.get(one.message, one) for one in loaded.problems])
        if loaded.problems and item.set:
            # If the scenario loads without the entry's overrides, then they are the cause.
            given = {key: value for key, value in self._params.items() if key in series.params}
            if load(Path(file), params=given, network=network, file=file).scenario:
                self._report.add((*loc, "set"), f"{item.file}: {loaded.problems[0].message}")
                return None
        self._report_scenario_problems(loaded.problems, _network_file(series, raw), loc)
        if scenario is None:
            return None
        never = self._fields.rules.never
        return scenario, replace(
            series,
            name=name,
            shares=shared_network(scenario.network),
            ignores=tuple(one for one in never if one not in checked_predicates(scenario)),
            partial=tuple(one for one in never if one in windowed_predicates(scenario)),
            is_long=scenario.watch is not None,
            overloads_host=any(step.fault.overloads_host() for step in scenario.timeline),
        )

    def _network_path(self, item: SeriesFields, raw_scenario: Mapping[str, Any]) -> str:
        """Return the path of the network file for a ``scenarios`` entry, or "" if it uses none.

        The precedence is ``--network``, the entry's network, the scenario's own, then the gate's default.
        """
        network = item.network or ("" if "network" in raw_scenario else self._fields.network)
        return self._network or (_absolute_path(self._folder, network) if network else "")

    def _report_scenario_problems(self, problems: Sequence[Problem], network: str, entry_loc: Loc) -> None:
        """Report a scenario's problems at their own lines or, lacking one, at its entry in the gate file."""
        options = [f"--param {name}" for name in self._params] + (["--network"] if self._network else [])
        if network and (own := [one for one in problems if one.file in (network, "--network")]):
            self._invalid_networks.add(network)
            problems = own
        for load_problem in problems:
            if load_problem.line or load_problem.file in options:
                self._report.found.append(load_problem)
            else:
                self._report.add((*entry_loc, "file"), f"{load_problem.file}: {load_problem.message}")

    def _format_argument(self, value: Any, loc: Loc) -> str:
        """Format a value as a command-line argument. A scalar keeps its text in the gate file, if known."""
        if isinstance(value, dict | list):
            return json.dumps(value, ensure_ascii=False)
        return self._document.scalar_texts.get(loc) or format_scalar(value)


def _name_of(item: SeriesFields, raw: Mapping[str, Any]) -> str:
    return item.name or str(raw.get("name") or Path(item.file).name.split(".")[0])


def _with_host_needs(scenario: Scenario, series: Series, item: SeriesFields) -> Series:
    """Let a host leave a candidate's series out only if the network file accepts that."""
    is_accepted = not {series.name, item.formerly}.isdisjoint(scope.skipped_if_unsupported(scenario))
    if series.optional and (not series.times or is_accepted):
        return series
    needs = HostNeeds(
        scenario=series.name, requirements=[*step_requirements(scenario)], is_optional=series.optional
    )
    return replace(series, optional=False, host_needs=(needs,))


def expand_sweep(series: Series, sweep: Mapping[str, Sequence[str]]) -> list[Series]:
    """Return one series per combination of sweep values."""
    expanded = []
    for combination in itertools.product(*sweep.values()):
        values = dict(zip(sweep, combination, strict=True))
        name = " ".join([series.name, *(f"{n}={v}" for n, v in values.items())])
        expanded.append(replace(series, name=name, params={**series.params, **values}, values=values))
    return expanded


def scenario_of(series: Series) -> Scenario | None:
    """Load a series' scenario as it is now, without discovering nodes; None if it is invalid."""
    return network_support.load_series(series).scenario


def network_file_of(file: str) -> str:
    """Return the network file that a scenario file names, or an empty string."""
    return _named_network(file, _raw_scenario(file))


def _network_file(series: Series, raw: Mapping[str, Any]) -> str:
    return series.network or _named_network(series.file, raw)


def _named_network(file: str, raw: Mapping[str, Any]) -> str:
    name = raw.get("network")
    return _absolute_path(Path(file).parent, name) if isinstance(name, str) else ""


def shared_network(network: Network) -> str:
    """Return an identifier of an existing network, or "" if each trial starts its own."""
    if driver_keys(network.driver).starts_nodes or is_isolated(network):
        return ""
    # ``place`` holds the driver's settings. Those of the agent do not identify the network.
    return " ".join([network.driver, *(f"{k}={v}" for k, v in sorted(network.place.items()) if k != "agent")])


def _raw_scenario(file: str) -> Mapping[str, Any]:
    """Parse a scenario without validation; empty if unreadable, which loading reports later."""
    ignored_problems: list[Problem] = []
    raw = read_file(Path(file), file, ignored_problems)
    data = yaml_parser.read(raw, file).data if raw is not None else None
    return data if isinstance(data, dict) else {}


def _check_params(
    params: Mapping[str, str], declared: Sequence[str], scenarios: Mapping[str, Scenario], report: Report
) -> None:
    for name in params:
        if name not in declared:
            hint = nearest_or_all(name, declared) if declared else ": declare it in 'parameters'"
            report.found.append(Problem(f"--param {name}", 0, 0, f"no scenario has this parameter{hint}"))
        elif scenarios and not any(name in scenario.used_parameters for scenario in scenarios.values()):
            text = (
                f"this parameter is not used by any scenario or network that the gate runs: write ${name} "
                "where it applies, or remove the option"
            )
            report.found.append(Problem(f"--param {name}", 0, 0, text))


def _check_never(names: Sequence[str], scenarios: Mapping[str, Scenario], report: Report) -> None:
    """Report each ``never`` predicate that is unknown, or that no scenario checks."""
    catalogue = runner.predicates.predicate.catalogue()
    checked = sorted({name for scenario in scenarios.values() for name in checked_predicates(scenario)})
    for index, name in enumerate(names):
        loc: Loc = ("pass", "never", index)
        if name not in checked and name not in catalogue:
            report.add(loc, f"unknown predicate '{name}'{nearest_or_all(name, checked or catalogue)}")
        elif scenarios and name not in checked:
            text = (
                f"no scenario checks '{name}', so a violation would go undetected: "
                f"add {{always: {{{name}: …}}}} to one"
            )
            report.add(loc, text)


def _check_covers(names: Sequence[str], report: Report) -> None:
    """Report each defect in the ``covers`` rule that is unknown."""
    for index, name in enumerate(names):
        if name not in DEFECTS:
            report.add(("pass", "covers", index), f"unknown defect '{name}'{nearest_or_all(name, DEFECTS)}")


def _reset_problems(gate: Gate, report: Report) -> list[Problem]:
    """Report a reset command that is needed but cannot run here; return the report's problems.

    The command is needed only if the trials of some series share an existing network (``shares``).
    """
    if gate.reset is None or not any(series.shares for series in gate.series):
        return []
    if reason := network_reset.missing(gate.reset, gate.folder):
        report.add(("reset", "run"), reason)
    return report.found
