"""The networks of the three sets, and their healthy counterparts."""

import re
from collections.abc import Iterator
from copy import deepcopy
from dataclasses import dataclass, field, replace
from pathlib import Path

import yaml

from faults.fields import as_list
from runner.devnet import bugs
from tests.ci.shipped import SCENARIOS

SETS = ("planted", "real", "misconfigured")


@dataclass(frozen=True)
class Case:
    set: str
    name: str
    folder: str
    """The folder of ``scenarios`` to which the network's paths are relative."""
    network: dict
    parameters: dict = field(default_factory=dict)
    symptom: str = ""
    """Empty for a healthy network."""
    log: str = ""


def all_cases() -> list[Case]:
    table = _read(Path(__file__).with_name("cases.yaml"))
    return [*_planted(table["planted"]), *_real(table["real"]), *_misconfigured(table["misconfigured"])]


def _read(file):
    return yaml.safe_load(file.read_text())


def _healthy(set_name, name, folder, source) -> Case:
    network = source["network"]
    if isinstance(network, str):
        file = (SCENARIOS / folder / network).resolve()
        folder, network = file.parent.name, _read(file)
    network = {key: value for key, value in network.items() if key != "skip_if_unsupported"}
    network = network | ({"workload": source["workload"]} if "workload" in source else {})
    return Case(set_name, f"{name}-healthy", folder, network, source.get("parameters", {}))


def _planted(symptoms) -> Iterator[Case]:
    yield (healthy := _healthy("planted", "devnet", "standard", {"network": "network.yaml"}))
    for bug in bugs.as_json()["bugs"]:
        network = deepcopy(healthy.network)
        needs_newer_peer = bug["name"] == "refuses-newer"
        for group in network["nodes"]:
            (group if needs_newer_peer else group["versions"]["v2"])["bugs"] = [bug["name"]]
        symptom = f": {bug['expectation']}: .*{re.escape(bug['reason_has'])}"
        case = replace(healthy, name=bug["name"], network=network, symptom=symptom)
        yield replace(case, **symptoms.get(case.name, {}))


def _real(defects) -> Iterator[Case]:
    for name, defect in defects.items():
        case = _healthy("real", name, "known-bugs", _read(SCENARIOS / "known-bugs" / f"{name}.yaml"))
        if defect.get("idle"):
            case.network["waive"] = {
                "check": "progress",
                "reason": "nothing rises, or is written and read back",
            }
        for load in as_list(case.network.get("workload", [])):
            load.pop("to", None)  # the gate may cut off that node, which would rightly end a lease
        yield replace(case, name=name, symptom=defect["symptom"], log=defect.get("log", ""))
        if "fixed" in defect:
            yield replace(case, parameters=case.parameters | {"version": defect["fixed"]})


def _misconfigured(programs) -> Iterator[Case]:
    for program, source in programs.items():
        yield (healthy := _healthy("misconfigured", program, source["folder"], source))
        for name, mistake in source["mistakes"].items():
            network = deepcopy(healthy.network)
            if "env" in mistake:
                network["nodes"]["env"] = mistake["env"]
            else:
                network["nodes"]["run"] += mistake["option"].split()
            symptom, log = mistake["symptom"], mistake.get("log", "")
            yield replace(healthy, name=f"{program}-{name}", network=network, symptom=symptom, log=log)
