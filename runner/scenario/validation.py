"""Validation of a scenario document after parameter substitution.

This module defines the order of the checks. The checks themselves are in other modules.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Mapping
from dataclasses import replace
from pathlib import Path
from typing import Any

import faults.fault
import runner.predicates.predicate
from faults.fields import Duration, format_value
from runner.records.checks import STANDARD as STANDARD_CHECKS
from runner.records.standard_checks import Derived
from runner.scenario import format_1
from runner.scenario.checks.expectations import (
    ParsedExpectation,
    read_abort,
    read_expectation,
    with_default_names,
)
from runner.scenario.checks.predicates import read_condition
from runner.scenario.checks.waivers import check_waivers
from runner.scenario.document import overrides, parameters
from runner.scenario.document.chaostoolkit_settings import KEY, read_toolkit
from runner.scenario.document.name_resolution import (
    Names,
    check_definitions,
    check_mentions,
    collect_names,
    name_steps,
)
from runner.scenario.document.parse_context import Context
from runner.scenario.document.pydantic_errors import quoted_number, validate_model
from runner.scenario.document.sweep import read_sweep
from runner.scenario.document.top_level import FORMATS, TOP_KEYS, StandardFields, TopFields
from runner.scenario.files.plugin_usage import PluginUsage
from runner.scenario.model import Abort, Limits, Scenario, Toolkit
from runner.scenario.networks.gate_settings import check_gate_settings
from runner.scenario.networks.genesis import check_protocol_times
from runner.scenario.networks.links import check_links
from runner.scenario.networks.network import ParsedNetwork, read_network, read_standard_fields
from runner.scenario.networks.node_variables import check_snapshots, check_templates
from runner.scenario.networks.versions import check_upgrades
from runner.scenario.problems import Loc, Report, misspelt
from runner.scenario.resolved_keys import OPTIONAL, RESOLVED, SEED_NAMES, STANDARD
from runner.scenario.timeline.controls import with_controls
from runner.scenario.timeline.steps import ParsedStep, read_step
from runner.scenario.timeline.target_checks import check_choices, node_infos
from runner.scenario.timeline.timing_checks import check_phases, check_times
from runner.scenario.timeline.trial_length import check_length
from runner.scenario.timeline.twin_steps import check_twins, with_twin_keys
from runner.scenario.workloads.workload_checks import (
    check_availability,
    check_waiting,
    check_workload_predicates,
)
from runner.workload.config import Workload


class Checker:
    """Parses the sections of a substituted document, then checks them against each other."""

    def __init__(
        self,
        assembly: overrides.Assembly,
        data: dict[str, Any],
        report: Report,
        values: dict[str, Any],
        origin: Mapping[str, Any],
        sha256: str,
        *,
        spellings: Mapping[str, str] | None = None,
    ) -> None:
        """Prepare to check ``data``, the document after substitution of the parameter ``values``.

        ``assembly`` is the document before substitution, with its source texts and folders. ``origin`` has
        the metadata of a stored run, whose recorded parameters take precedence; otherwise it is empty.
        """
        self.assembly = assembly
        self.data = data
        self.report = report
        self.values = values
        self.origin = origin
        self.sha256 = sha256
        self._recorded = parameters.recorded(values, spellings or {})
        if "parameters" in origin:
            self._recorded = {key: origin[key] for key in ("parameters", "numbers") if key in origin}
        define = data.get("define")
        self.context = Context(
            report,
            faults.fault.catalogue(),
            runner.predicates.predicate.catalogue(),
            defined=define if isinstance(define, dict) else {},
            scalar_texts=assembly.document.scalar_texts,
            cut=assembly.document.cut,
            folder=assembly.folder,
            scenario_folder=assembly.home,
            plugins=PluginUsage(origin),
            has_network_workload=assembly.has_network_workload,
            lookups=assembly.lookups,
        )

    def scenario(self, *, allow_exec: bool = False) -> Scenario | None:
        """Return the validated scenario, or None if any problem was reported.

        All sections are parsed first, and then checked against each other. ``origin`` is empty unless the
        scenario is a run's stored copy.
        """
        top = self._read_top_level()
        self._load_predicate_files(top.predicates if top else None, allow_exec=allow_exec)
        parsed_network = read_network(self.data.get("network"), ("network",), self.context)
        parsed_network = format_1.convert_network(parsed_network, self.data, self.context)
        self.context.facts = parsed_network.facts
        names = collect_names(
            parsed_network.groups, parsed_network.complete, parsed_network.units or {}, self.context
        )
        names.has_all_units = parsed_network.units is not None
        self._read_definitions()
        parsed_steps = self._read_timeline(names)
        expectations = self._read_list("expect", self._read_expectation)
        aborts = self._read_list("abort", lambda raw, loc: read_abort(raw, loc, self.context))
        node_variables = parameters.names_in_commands(self.data.get("network"))
        workload = self._read_workload(node_variables)
        limits = self._read_limits(top)
        parameter_values = parameters.recorded_values(self._recorded)
        toolkit = read_toolkit(self.data.get(KEY), parameter_values, self.context)
        sweep = self._read_sweep()
        format_1.report_format_2_features(self.data, parsed_steps, parsed_network.network, self.context)
        standard = self._read_standard(parsed_steps, parsed_network)
        if parsed_network.network:
            check_gate_settings(self.data["network"], parsed_network.network, self.context)

        check_definitions(self.context, report_unused=not self.origin)
        check_mentions(names, self.context)
        times = check_times(parsed_steps, names, limits, self.context)
        if top and not self.origin:
            check_length(top, times, expectations, names.units, self.report)
        check_phases(expectations, names, self.context)
        check_workload_predicates(workload, self.context)
        check_availability(expectations, workload, self.context)
        check_waiting(parsed_steps, expectations, aborts, self.context)
        self._check_against_network(parsed_steps, parsed_network, names)

        self.report.notes += self.context.plugins.warnings
        # ``found`` lists the reported problems. Never fail without reporting one.
        if not self.report.found and (parsed_network.network is None or top is None):
            self.report.add(("network",), "the 'network' section is invalid: see 'seatrial explain network'")
        if self.report.found or parsed_network.network is None:
            return None
        scenario = self._build_scenario(
            top, parsed_network, parsed_steps, expectations, aborts, limits, toolkit, sweep, workload
        )
        return scenario and self._with_standard_checks(scenario, standard)

    def _read_standard(self, parsed_steps: list[ParsedStep], parsed: ParsedNetwork) -> StandardFields:
        fields = read_standard_fields(self.data, (), self.context)
        steps = [one.step for one in parsed_steps if one.step]
        if not self.origin and len(steps) == len(parsed_steps):
            check_waivers(fields.waive or (), ("waive",), steps, self.context, is_shared=False)
            shared = parsed.network.waive if parsed.network else ()
            check_waivers(shared, ("network", "waive"), steps, self.context, is_shared=True)
        return fields

    def _with_standard_checks(self, scenario: Scenario, fields: StandardFields) -> Scenario:
        checks = frozenset(self.origin.get(STANDARD, STANDARD_CHECKS))
        scenario = replace(
            scenario, standard=checks, recovery=fields.recovery, waive=tuple(fields.waive or ())
        )
        scenario = format_1.convert_checks(scenario, self.origin.get(STANDARD))
        if not (scenario.standard or scenario.network.standard_units):
            return scenario
        from runner.scenario.checks.standard_checks import bind  # the predicates are slow to import
        from runner.scenario.standard.watch import default_watch

        return bind(replace(scenario, watch=scenario.watch or default_watch(scenario)), Derived())

    def _read_top_level(self) -> TopFields | None:
        """Check the format version and the top-level keys, and parse the simple top-level fields."""
        version = self.data.get("seatrial")
        if "seatrial" not in self.data and not misspelt("seatrial", self.data, TOP_KEYS):
            self.report.add((), "'seatrial: 2' is missing: add it to declare the scenario format version")
        elif version in [str(one) for one in FORMATS]:
            self.report.add(("seatrial",), quoted_number(version))
        elif "seatrial" in self.data and (version not in FORMATS or isinstance(version, bool)):
            self.report.add(
                ("seatrial",),
                f"{format_value(version)} is not a supported scenario format version: write seatrial: 2",
            )
        if "network" not in self.data and not misspelt("network", self.data, TOP_KEYS):
            self.report.add(
                (), "'network' is missing: write network: {driver: local, nodes: {count: 9, use: devnet}}"
            )
        for key in self.data:
            if key not in TOP_KEYS:
                self.report.add((key,), self.report.unknown_key((key,), TOP_KEYS), key=True)
        self.context.free_text(("about",))
        simple_keys = TopFields.model_fields.keys() - StandardFields.model_fields.keys()
        simple_fields = {name: value for name, value in self.data.items() if name in simple_keys}
        return validate_model(TopFields, simple_fields, (), self.report)

    def _load_predicate_files(self, files: str | list[str] | None, *, allow_exec: bool) -> None:
        if files:
            from runner.scenario.files.predicate_files import read_predicate_files

            read_predicate_files(files, self.context, allow_exec=allow_exec)

    def _read_definitions(self) -> None:
        """Parse every ``define`` entry, so that errors are also reported in those that nothing uses.

        Parsing an entry marks it as used. That mark is removed again, so that an unused entry can still be
        reported as such.
        """
        raw = self.data.get("define")
        if raw is not None and not isinstance(raw, dict):
            self.report.add(
                ("define",), "'define' must be a mapping, such as {healthy: [connected, {agree: head}]}"
            )
        for name in self.context.defined:
            was_used = name in self.context.used_definitions
            read_condition(name, ("define", name), self.context)
            if not was_used:
                self.context.used_definitions.discard(name)

    def _read_timeline(self, names: Names) -> list[ParsedStep]:
        """Parse the steps and register them in ``names``. A stored run keeps its original line numbers."""
        step_names = name_steps(self.data.get("timeline"), names, self.context)
        lines = self.origin.get("lines", {}).get("timeline", []) if self.origin else []

        def read_one(raw: Any, loc: Loc) -> ParsedStep | None:
            index = int(loc[1]) if len(loc) > 1 else 0
            line = lines[index] if index < len(lines) else self.report.value_position(loc).line
            return read_step(raw, loc, step_names[index], index, self.context, line)

        parsed_steps = with_controls(self._read_list("timeline", read_one))
        for parsed in parsed_steps:
            names.steps.setdefault(parsed.name, parsed)
        return parsed_steps

    def _read_expectation(self, raw: Any, loc: Loc) -> ParsedExpectation | None:
        """Parse one expectation. A stored run keeps its original line numbers."""
        lines = self.origin.get("lines", {}).get("expect", []) if self.origin else []
        index = int(loc[1])
        line = lines[index] if index < len(lines) else self.report.value_position(loc).line
        return read_expectation(raw, loc, self.context, line)

    def _read_list(self, key: str, read_item: Any) -> list[Any]:
        """Parse each item of a top-level list with ``read_item``, leaving out the invalid ones."""
        raw = self.data.get(key)
        if raw is None:
            return []
        if isinstance(raw, dict) and raw and raw.keys() <= set(TOP_KEYS):
            for name in raw:
                text = f"'{name}' belongs at the top level: unindent it, and remove the empty '{key}'"
                self.report.add((key, name), text, key=True)
            return []
        if not isinstance(raw, list):
            self.report.add((key,), f"'{key}' must be a list: begin each item with '- '")
            return []
        items = (read_item(raw_item, (key, index)) for index, raw_item in enumerate(raw))
        return [item for item in items if item is not None]

    def _read_workload(self, variables: Collection[str]) -> tuple[Workload, ...]:
        if "workload" not in self.data:
            return ()
        from runner.scenario.workloads.workload import read_workload  # its models are slow to import

        return read_workload(self.data["workload"], ("workload",), self.context, variables)

    def _check_links(self, parsed_network: ParsedNetwork) -> None:
        """Check the baseline ``links`` against the nodes, if all nodes are known and valid."""
        if parsed_network.complete and all(group.validated is not None for group in parsed_network.groups):
            loc = ("network", "links")
            check_links(
                parsed_network.links,
                self.data["network"].get("links"),
                node_infos(parsed_network),
                loc,
                self.context,
            )

    def _read_limits(self, top: TopFields | None) -> Limits:
        """Return the scenario's limits, and record their durations so that the units are checked."""
        limits = top.limits if top and top.limits else Limits()
        for key in ("time", "blind"):
            value = getattr(limits, key)
            if isinstance(value, Duration):
                self.context.mention("duration", value, ("limits", key))
        for key in ("duration", "watch"):
            if length := getattr(top, key, None):
                self.context.mention("duration", length, (key,))
        return limits

    def _read_sweep(self) -> Mapping[str, tuple[str, ...]]:
        """Parse the ``sweep`` section into the values of each swept parameter."""
        if self.origin:  # a run's stored scenario has one value per parameter
            return {}
        return read_sweep(
            self.data.get("sweep"), self.values, self.assembly.document.scalar_texts, self.report
        )

    def _check_against_network(
        self, parsed_steps: list[ParsedStep], parsed_network: ParsedNetwork, names: Names
    ) -> None:
        """Check the steps' targets, twins and upgrades against the network, then the network's settings."""
        check_choices(parsed_steps, parsed_network, names, self.context)
        if parsed_network.network is not None:
            check_twins(parsed_steps, parsed_network.network, self.context)
            check_upgrades(parsed_steps, parsed_network.network.groups, self.context)
            if not self.origin:  # a run's stored scenario is exempt, so that it stays readable
                check_protocol_times(parsed_network.network, self.context)
                check_templates(parsed_network.network, parsed_network.groups, self.context)
                check_snapshots(parsed_network.network, parsed_network.groups, self.context)
        self._check_links(parsed_network)

    def _build_scenario(
        self,
        top: TopFields | None,
        parsed_network: ParsedNetwork,
        parsed_steps: list[ParsedStep],
        expectations: list[ParsedExpectation],
        aborts: list[Abort],
        limits: Limits,
        toolkit: Toolkit,
        sweep: Mapping[str, tuple[str, ...]],
        workload: tuple[Workload, ...],
    ) -> Scenario | None:
        """Assemble the validated parts, and the ``resolved`` document that a run stores.

        The source metadata of a stored run (``origin``) takes precedence over that of the document.
        """
        assert parsed_network.network is not None
        if top is None:
            return None
        file = str(self.origin.get("file", self.assembly.file))
        name = top.name or _title(file)
        steps = tuple(parsed.step for parsed in parsed_steps if parsed.step is not None)
        values = dict(parameters.recorded_values(self._recorded))
        folder, home = str(self.assembly.folder.absolute()), str(self.assembly.home.absolute())
        sha256 = str(self.origin.get("sha256", self.sha256))
        resolved = {
            **self._sections_to_store(),
            "name": name,
            RESOLVED: {
                "file": file,
                "folder": folder,
                "home": home,
                "sha256": sha256,
                **self._recorded,
                "lines": {
                    "timeline": [step.line for step in steps],
                    "expect": [
                        expectation.validated.line for expectation in expectations if expectation.validated
                    ],
                },
                **self.context.plugins.metadata(),
                **{key: self.origin[key] for key in (STANDARD, OPTIONAL, SEED_NAMES) if key in self.origin},
            },
        }
        return Scenario(
            name=name,
            network=with_twin_keys(parsed_network.network, steps),
            workload=workload,
            timeline=steps,
            expect=with_default_names(expectations),
            about=top.about,
            seed=top.seed,
            abort=tuple(aborts),
            limits=limits,
            duration=top.duration,
            watch=top.watch,
            chaostoolkit=toolkit,
            parameters=values,
            sweep=sweep,
            resolved=resolved,
            sha256=sha256,
            folder=folder,
            home=home,
            file=file,
            programs=tuple(sorted(self.context.programs, key=lambda program: program.at)),
            plugins=self.context.plugins.used(),
            unavailable=tuple(gap.text for gap in self.context.unavailable.values()),
        )

    def _sections_to_store(self) -> dict[str, Any]:
        """Return the document's sections in the form that a run stores, with parameters substituted."""
        sections = {
            name: content for name, content in self.data.items() if name not in ("parameters", "sweep")
        }
        # Keep command arguments as strings, exactly as written, even if YAML reads them as numbers.
        for name in ("network", "workload"):
            if name in sections:
                sections[name] = parameters.with_verbatim_scalars(
                    sections[name], (name,), self.assembly.document.scalar_texts
                )
        # Dollar signs are escaped, so that loading the stored document does not substitute them again.
        return {name: parameters.escape_dollars(content, (name,)) for name, content in sections.items()}


def _title(file: str) -> str:
    """Derive a path-safe scenario name from a file name without its extension."""
    stem = Path(file).name.split(".")[0]
    return re.sub(r"[^A-Za-z0-9._-]+", "-", stem).strip("-._") or "scenario"
