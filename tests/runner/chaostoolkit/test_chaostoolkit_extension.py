"""The stock ``chaos`` command discovers this extension, lists it and rejects invalid use."""

import importlib.metadata
import inspect
import json
import subprocess
import sys
from pathlib import Path

import pytest

from runner.chaostoolkit import actions, discover, probes, step_arguments
from runner.scenario.document.pydantic_errors import keys_of
from runner.scenario.timeline.steps import STEP_KEYS

pytestmark = [pytest.mark.long, pytest.mark.full]

CHAOS = Path(sys.executable).with_name("chaos")
TOLERANCE = {"type": "regex", "target": "verdict", "pattern": "^(held|not due)$"}


def chaos(folder, *arguments):
    done = subprocess.run(
        [CHAOS, *arguments], cwd=folder, text=True, capture_output=True, timeout=60, check=False
    )
    return done.returncode, done.stdout + done.stderr


def test_chaos_discover_lists_every_fault_with_its_arguments_and_help(tmp_path):
    """Discovery uses the installed package metadata, as it does in any environment."""
    code, output = chaos(tmp_path, "discover", "--no-install", "seatrial")
    assert code == 0, output
    found = json.loads((tmp_path / "discovery.json").read_text())
    offered = {a["name"]: a for a in found["activities"]}
    assert set(offered) == {*step_arguments.available_faults(), "heal", "wait", "expect", "proved"}
    assert "activity" not in offered
    of = {a["name"]: a for a in offered["partition"]["arguments"]}
    assert "default" not in of["for_"]
    assert of["shape"] == {"name": "shape", "default": None, "type": "string"}
    assert "different sides cannot reach each other" in offered["partition"]["doc"]
    assert "at: such as end of split + 10s" in offered["partition"]["doc"]
    assert {a["name"]: a["type"] for a in offered["expect"]["arguments"]}["within"] == "string"


def test_runner_is_the_first_package_listed_in_the_distribution_metadata():
    names = [p for p, of in importlib.metadata.packages_distributions().items() if "seatrial" in of]
    assert names[0] == "runner"


def test_fault_field_names_do_not_collide_with_step_or_toolkit_keys():
    for kind, fault in step_arguments.available_faults().items():
        own = set(keys_of(fault))
        assert not own & STEP_KEYS, kind
        assert not own & {"configuration", "secrets"}, f"{kind}: the toolkit's own names"


def test_every_fault_field_is_an_argument_of_its_action():
    for kind, fault in step_arguments.available_faults().items():
        given = set(inspect.signature(getattr(actions, kind)).parameters)
        assert {step_arguments.argument_name(key) for key in keys_of(fault)} <= given
        assert {"name", "at", "when", "within", "repeat", "configuration"} <= given
        assert ("for_" in given) is not fault.momentary


def test_discovered_activities_come_from_the_actions_and_probes_modules():
    assert {a["mod"] for a in discover()["activities"]} == {actions.__name__, probes.__name__}


@pytest.fixture
def experiment(tmp_path):
    """Writes an experiment of one action, one probe and a network."""

    def write(func="partition", arguments=(), scenario=()):
        network = {"driver": "local", "nodes": {"count": 4, "use": "devnet"}}
        provider = {"type": "python", "module": "runner.chaostoolkit.controls"}
        provider["arguments"] = {"scenario": {"seatrial": 2, "network": network, **dict(scenario)}}
        module = {"type": "python", "module": "runner.chaostoolkit.actions", "func": func}
        what = {"shape": "halves", "for_": "2s"} if func == "partition" else {}
        step = {
            "type": "action",
            "name": "split",
            "provider": {**module, "arguments": {**what, **dict(arguments)}},
        }
        document = {
            "title": "split",
            "description": "one split",
            "controls": [{"name": "seatrial", "provider": provider}],
            "method": [step],
        }
        path = tmp_path / "experiment.json"
        path.write_text(json.dumps(document))
        return path

    return write


@pytest.mark.parametrize(
    ("written", "code", "message"),
    [
        ({}, 0, "looks valid"),
        ({"arguments": {"lasting": "3s"}}, 1, "argument 'lasting' is not part of the function signature"),
        ({"func": "kill", "arguments": {"of": "n1"}}, 1, "required argument 'for_' is missing"),
        ({"func": "restart", "arguments": {"for_": "1s"}}, 1, "argument 'for_' is not part"),
        ({"func": "explode"}, 1, "does not expose a function called 'explode'"),
        ({"scenario": {"network": {"driver": "lokal"}}}, 1, "lokal"),
        ({"scenario": "nowhere.yaml"}, 1, "nowhere.yaml"),
    ],
)
def test_chaos_validate_checks_the_extensions_arguments(experiment, written, code, message):
    path = experiment(**{k: v for k, v in written.items() if k != "scenario" or isinstance(v, dict)})
    if isinstance(written.get("scenario"), str):
        document = json.loads(path.read_text())
        document["controls"][0]["provider"]["arguments"]["scenario"] = written["scenario"]
        path.write_text(json.dumps(document))
    found, output = chaos(path.parent, "validate", str(path))
    assert (found, message in output) == (code, True), output
    assert "Traceback" not in output


def test_invalid_experiment_is_rejected_before_anything_starts(experiment):
    """The rollback does not heal some other network in place of the missing one."""
    path = experiment(
        arguments={"of": "n9", "at": "1s", "name": "split"}, scenario={"abort": [{"when": "hight > 3"}]}
    )
    document = json.loads(path.read_text())
    heal = {"type": "python", "module": "runner.chaostoolkit.actions", "func": "heal"}
    document["rollbacks"] = [{"type": "action", "name": "heal", "provider": heal}]
    path.write_text(json.dumps(document))
    code, output = chaos(path.parent, "run", "--no-validation", "--rollback-strategy", "always", path.name)
    assert code == 1
    assert "there is no network to experiment on: abort: " in output
    assert "split: there is no node, group or step 'n9'" in output
    journal = json.loads((path.parent / "journal.json").read_text())
    assert journal["status"] == "interrupted"
    assert journal["run"] == []
    assert journal["rollbacks"][0]["output"] == {"healed": []}
    assert not (path.parent / "runs").exists()


def test_a_churn_action_with_only_a_leave_argument_adds_no_nodes():
    step = step_arguments.step_of("churn", {"leave": 1})
    assert step_arguments.available_faults()["churn"].model_validate(step["churn"]).join is None
