"""Builds, plans and formats the scenario that runs a generated timeline."""

from __future__ import annotations

import json
import os
from collections.abc import Mapping, Sequence
from dataclasses import replace
from itertools import chain, repeat
from pathlib import Path
from typing import Any

from runner.campaigns.explore.checks import Timeline, availability_checks, with_checks
from runner.campaigns.explore.step_names import readable, seed_names
from runner.networks.drivers import nodes_of
from runner.plan.model import Plan, PlanError
from runner.plan.planner import make
from runner.predicates.service.available import Available
from runner.scenario import load
from runner.scenario.model import Scenario
from runner.scenario.resolved_keys import OPTIONAL, RESOLVED, SEED_NAMES, STANDARD
from runner.yaml_writer import comment, items, lines

MISSING = "10%"
"""The gaps that a trial tolerates. Some faults silence a running node, as a stalled disk does."""
SYNC_START_UP_FILES = (
    {"run": ["sleep", "5"], "after": "start"},
    {"run": ["sync", "-f", "$data"], "of": "nodes", "after": "start"},
)
"""Set-up steps that age the volumes. Waiting is not enough on a host that is tuned to delay its writeback."""


def with_aged_volumes(scenario: Scenario) -> Scenario:
    """Return the scenario with final set-up steps that flush the nodes' start-up files to disk.

    The volumes then resemble those of long-running ("aged") nodes. Steps already present are not repeated.
    """
    network = scenario.resolved["network"]
    steps = [step for step in network.get("setup") or () if step not in SYNC_START_UP_FILES]
    aged_network = {**network, "setup": [*steps, *SYNC_START_UP_FILES]}
    return replace(scenario, resolved={**scenario.resolved, "network": aged_network})


def with_timeline(scenario: Scenario, timeline: Timeline) -> dict[str, Any]:
    """Return a copy of the scenario's document that runs a generated timeline instead of its own.

    The original steps no longer exist. So ``during`` expectations and abort conditions are dropped, and
    ``after`` expectations apply after all faults. The generated faults are allowed to break the quorum.
    """
    document = with_checks(scenario, timeline)
    source = document.get(RESOLVED, {})
    # Generalized expectations may be equal. Line 0 stands for anything that the source file does not have.
    expectations: dict[str, tuple[Mapping[str, Any], int]] = {}
    source_lines = chain(source.get("lines", {}).get("expect", ()), repeat(0))
    for expectation, line in zip(map(_generalize, document.get("expect") or ()), source_lines, strict=False):
        if "during" not in expectation:
            expectations.setdefault(json.dumps(expectation), (expectation, line))
    line_numbers = {"timeline": [0] * len(timeline), "expect": [line for _, line in expectations.values()]}
    replaced_or_dropped = ("timeline", "expect", "abort", "about", RESOLVED)
    return {
        **{key: value for key, value in document.items() if key not in replaced_or_dropped},
        "limits": {**(document.get("limits") or {}), "lose_quorum": True},
        "timeline": list(timeline),
        "expect": [expectation for expectation, _ in expectations.values()],
        RESOLVED: {**source, "lines": line_numbers},
    }


def _generalize(expectation: Mapping[str, Any]) -> Mapping[str, Any]:
    """Make an expectation apply after all faults instead of after a step, and drop its ``despite``."""
    generalized = {key: value for key, value in expectation.items() if key != "despite"}
    if "after" in generalized:
        generalized["after"] = "faults"
    return generalized


def required_availability(scenario: Scenario) -> Available | None:
    """Return the ``available`` predicate with the longest limit that the generated scenarios check."""
    searched: Scenario | None = scenario
    if not scenario.has_standard_recovery:
        searched = load(with_timeline(scenario, scenario.resolved.get("timeline") or ())).scenario
    invariants = [one for one in searched.expect if one.phase == "always"] if searched else []
    checks = (check for one in invariants for check in availability_checks(one))
    return max(checks, key=lambda check: check.within.seconds(scenario.network.units), default=None)


def chosen_limit(scenario: Scenario) -> str:
    """Describe the availability limit if the search added it to the scenario; otherwise ""."""
    has_own = any(any(availability_checks(one)) for one in scenario.explicit)
    is_stated = scenario.has_standard_recovery or has_own
    if is_stated or scenario.network.recovery or not (check := required_availability(scenario)):
        return ""
    return (
        f"the limit of {check.within.seconds():g} s during faults was chosen by Seatrial, so this need not "
        "be a bug; to set your own, expect {always: {available: DURATION}}"
    )


def plan_timeline(scenario: Scenario, timeline: Timeline, seed: int) -> tuple[Plan | None, str]:
    """Return a timeline's plan, or None and the reason why it cannot be planned."""
    loaded = load(with_timeline(scenario, timeline))
    if loaded.scenario is None:
        return None, loaded.problems[0].message
    try:
        return make(loaded.scenario, nodes_of(loaded.scenario.network), seed), ""
    except PlanError as error:
        return None, error.problems[0].text


def trial_text(scenario: Scenario, timeline: Timeline, seed: int, optional: Sequence[str] = ()) -> str:
    """Format the scenario of one trial, in which the ``optional`` kinds of fault need not trigger."""
    document = with_timeline(scenario, timeline)
    if optional:
        document[RESOLVED][OPTIONAL] = list(optional)
    document["expect"] = [
        {**e, "missing": e.get("missing", MISSING)} if "always" in e else e for e in document["expect"]
    ]
    return _text(document, seed, heading=[])


def finding_text(scenario: Scenario, timeline: Timeline, seed: int, about: str, folder: Path) -> str:
    """Return the scenario file that reproduces a finding: a generated timeline that caused a violation.

    Any summary ``about`` becomes a comment at the top. The file has no absolute paths. It works in the
    search's ``folder``, or beside the original scenario.
    """
    document = {**with_timeline(scenario, timeline), "timeline": readable(timeline)}
    # The relative paths of the scenario and of its network start from these folders.
    scenario_base, network_base = Path(scenario.home).resolve(), Path(scenario.folder).resolve()
    source_metadata = document[RESOLVED]
    document[RESOLVED] = {
        "search": folder.name,
        "home": os.path.relpath(scenario_base, folder.resolve()),
        "folder": os.path.relpath(network_base, scenario_base),
        "parameters": source_metadata.get("parameters", {}),
    }
    # "numbers" has the parameter values that keep their spelling, such as 1.10.
    document[RESOLVED] |= {k: source_metadata[k] for k in ("numbers", STANDARD) if k in source_metadata}
    if names := seed_names(timeline):
        document[RESOLVED][SEED_NAMES] = names
    regression_hint = (
        f"To keep it as a regression test, copy this file into the folder of {Path(scenario.file).name}."
    )
    heading = comment(f"Found by 'seatrial explore': {about}") if about else []
    return _text(document, seed, [*heading, *comment(regression_hint)])


def _text(document: Mapping[str, Any], seed: int, heading: Sequence[str]) -> str:
    """Format a scenario as YAML below the ``heading`` lines, with the seed and an ``-explored`` name."""
    document = {**document, "name": f"{document['name']}-explored", "seed": seed}
    leading_keys = ("seatrial", "name", "seed", "network", "limits")
    output_lines = list(heading)
    other_keys = [k for k in document if k not in (*leading_keys, "timeline", "expect", RESOLVED)]
    for key in (*leading_keys, *other_keys):
        if key in document:
            output_lines += lines(key, document[key])
    output_lines += items("timeline", document["timeline"])
    output_lines += items("expect", document["expect"]) if document["expect"] else []
    return "\n".join([*output_lines, *lines(RESOLVED, document[RESOLVED])]) + "\n"
