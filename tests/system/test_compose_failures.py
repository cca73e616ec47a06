"""Conformance: each container of a Compose deployment fails in turn, and no gate launches.

The containers share a volume, in which the nodes announce each phase. The victim fails once, so that a restart
policy hides the failure from anything that only inspects the containers.
"""

from __future__ import annotations

import json
from pathlib import Path

import pytest

from tests.builders.etcd_image import FAULTY, GOOD
from tests.system.compose_trials import MARKS, SERVICE, WITHIN_S, leftovers, write
from tests.system.conftest import seatrial

pytestmark = MARKS

CODE = 7
PHASES = ("deployment", "fault", "upgrade")
IDLE = "sleep 3600 & wait"
ANNOUNCE = """\
: > /phase/deployment
{ read line; read line; } < /usr/local/bin/etcd
case $line in ETCD*) : > /phase/upgrade;; esac
"""
VICTIMS = {
    # victim: its entry in the verdict's ``containers``, or None for a node
    "node": None,
    "sidecar": ("sidecar", "sidecar"),
    "helper": ("helper", "service"),
    "one_shot": ("one_shot", "one_shot"),
    "init": ("init", "one_shot"),
    "pre_start": ("node", "init"),
    "post_start": ("node", "init"),
}
CASES = [(v, phase) for v in VICTIMS for phase in PHASES if v != "init" or phase == "deployment"]


def services(victim: str, phase: str) -> dict:
    """Return a deployment in which ``victim`` exits with ``CODE`` in ``phase``."""
    fail = f"[ -f /phase/failed ] || {{ : > /phase/failed; echo broken; exit {CODE}; }}"
    is_due = f"[ -f /phase/{phase} ]" if phase != "deployment" else "true"

    def command(name: str, before: str, after: str) -> list[str]:
        failure = f"until {is_due}; do sleep 0.2; done; {fail}" if name == victim else ":"
        return ["sh", "-c", f"{before}\n{failure}\n{after}".replace("$", "$$")]

    def service(name: str, before: str = "", after: str = IDLE, **keys) -> dict:
        return {"image": GOOD, "command": command(name, before, after), "volumes": ["phase:/phase"], **keys}

    def hook(name: str) -> list[dict]:
        script = f"{ANNOUNCE}if {is_due}; then {fail}; fi" if name == victim else ":"
        return [{"command": ["sh", "-c", script.replace("$", "$$")]}]

    node = service("node", f"trap 'exit 0' TERM\n{ANNOUNCE}echo ready", labels={"role": "node"})
    node["depends_on"] = {"init": {"condition": "service_completed_successfully"}}
    hooks = {name: hook(name) for name in ("pre_start", "post_start")}
    announce_fault = "trap ': > /phase/fault; exit 0' TERM; echo ready"
    return {
        "node": {**node, **hooks, "restart": "always"},
        # Without a restart policy, Compose starts it at the end of the fault and runs its hooks.
        "peer": service(
            "peer", announce_fault, labels={"role": "node"}, **(hooks if phase == "fault" else {})
        ),
        "sidecar": service("sidecar", network_mode="service:node", restart="always"),
        "helper": service("helper", restart="unless-stopped"),
        "one_shot": service("one_shot", after=":"),
        "init": service("init", after=":"),
    }


def gate(folder: Path, victim: str, phase: str, **deploy):
    """Run a gate of one trial; return its result and the trial's verdict."""
    nodes = {
        "find": {"labels": {"role": "node"}},
        "ready": {"log": "ready"},
        "versions": {"v2": {"image": FAULTY}},
    }
    files = {
        "compose": {"services": services(victim, phase), "volumes": {"phase": {}}},
        "release": {
            "seatrial": 1,
            "network": {"driver": "docker", "deploy": {"compose": "compose.yaml", **deploy}, "nodes": nodes},
            "timeline": [
                {"at": "1s", "for": "3s", "kill": {"of": "peer-1", "signal": "term"}},
                {"at": "5s", "upgrade": {"of": "node-1", "to": "v2"}},
            ],
            "expect": [{"always": "no_crash"}],
            "limits": {"hit": "100%", "lose_quorum": True},
        },
        "gate": {"seatrial": 1, "gate": "release", "scenarios": [{"file": "release.yaml", "times": 1}]},
    }
    for name, content in files.items():
        (folder / f"{name}.yaml").write_text(json.dumps(content))
    result = seatrial("gate", str(folder / "gate.yaml"), "--out", str(folder / "runs"), within_s=WITHIN_S)
    (verdict,) = folder.glob("runs/**/verdict.json")
    return result, json.loads(verdict.read_text()), verdict.with_name("journal.jsonl")


def test_gate_approves_the_launch_if_no_container_fails(docker, tmp_path):
    result, verdict, _ = gate(tmp_path, "", "fault")
    assert result.code == 0, result
    assert not verdict.get("containers")
    assert leftovers(docker, tmp_path) == []


@pytest.mark.parametrize(
    ("victim", "phase"),
    CASES,
)
def test_a_failure_of_any_container_or_hook_prevents_the_launch(docker, tmp_path, victim, phase):
    result, verdict, journal = gate(tmp_path, victim, phase)
    never_back = (victim, phase) == ("pre_start", "fault")  # the kill is not healed
    assert result.code in ((5,) if never_back else (1, 3)), result
    if expected := VICTIMS[victim]:
        is_peer = victim.endswith("_start") and phase == "fault"
        found = {(one["name"], one["kind"]) for one in verdict["containers"] if not one["excuse"]}
        assert (("peer", "init") if is_peer else expected) in found, result
    else:
        events = map(json.loads, journal.read_text().splitlines())
        assert any(
            (e["event"] in ("exited", "crashed") and not e.get("expected")) or e.get("cause") == "node_exited"
            for e in events
        )
    assert leftovers(docker, tmp_path) == []


def test_an_allowed_container_failure_is_recorded_but_does_not_prevent_the_launch(docker, tmp_path):
    result, verdict, _ = gate(tmp_path, "one_shot", "deployment", may_fail="one_*")
    assert result.code == 0, result
    assert [(one["name"], one["code"], one["excuse"]) for one in verdict["containers"]] == [
        ("one_shot", CODE, "allowed")
    ]


@pytest.mark.parametrize(
    ("keys", "after", "code", "expected"),
    [
        ({}, "exit 7", 3, ("failed", "")),
        ({"restart": "no"}, "sleep 3600", 3, ("unfinished", "")),
        ({}, "sleep 3600", 0, ("unfinished", "long_running")),
    ],
    ids=["fails", "hangs", "ambiguous"],
)
def test_a_service_that_outlasts_the_run_makes_it_inconclusive_if_it_fails_or_is_a_hung_task(
    docker, trial, tmp_path, keys, after, code, expected
):
    script = f"until [ -f /shared/healed ]; do sleep 0.2; done; sleep 2; {after}"
    task = {"image": GOOD, "command": ["sh", "-c", script], "volumes": ["./shared:/shared:ro"], **keys}
    (tmp_path / "shared").mkdir()
    deploy = {"compose": "compose.yaml", "within": "60s"}
    run = trial(write(tmp_path, {"services": {"one": SERVICE, "migrate": task}}, [], deploy=deploy), "--json")
    run.wait_event("heal", WITHIN_S)
    (tmp_path / "shared" / "healed").touch()
    result = run.end(WITHIN_S)
    assert result.code == code, result
    assert [(one["cause"], one["excuse"]) for one in result.verdict["containers"]] == [expected]


def test_an_optional_dependency_or_helper_that_fails_is_a_container_failure_not_a_node_crash(
    docker, trial, tmp_path
):
    optional = {"seed": {"condition": "service_completed_successfully", "required": False}}
    check = {"test": ["CMD", "sh", "-c", "exit 1"], "interval": "1s", "retries": 1}
    project = {
        "one": {**SERVICE, "depends_on": optional},
        "two": SERVICE,
        "seed": {"image": GOOD, "command": ["sh", "-c", "echo no seed; exit 2"]},
        "indexer": {"image": GOOD, "command": ["sleep", "3600"], "healthcheck": check},
    }
    file = write(tmp_path, {"services": project}, [{"at": "1s", "for": "2s", "pause": "two-1"}])
    result = trial(file, "--json").end(WITHIN_S)
    assert result.code == 3, result
    found = result.verdict["containers"]
    assert {(one["name"], one["code"]) for one in found} == {("seed", 2), ("indexer", None)}
    assert "no seed" in found[0]["text"]


@pytest.mark.parametrize(("code", "names"), [(0, []), (5, ["one"])], ids=["passes", "fails"])
def test_stop_hooks_run_at_the_teardown(docker, trial, tmp_path, code, names):
    hook = {"pre_stop": [{"command": ["sh", "-c", f"exit {code}"]}]}
    other = {"pre_stop": [{"command": ["sh", "-c", ":"]}]}
    project = {"one": {**SERVICE, **hook, "deploy": {"replicas": 2}}, "two": {**SERVICE, **other}}
    wipe = [{"at": "1s", "for": "2s", "kill": {"of": "one-2", "wipe": True}}]
    result = trial(write(tmp_path, {"services": project}, wipe), "--json").end(WITHIN_S)
    assert result.code == (3 if names else 0), result
    assert sorted({one["name"] for one in result.verdict.get("containers", ())}) == names


@pytest.mark.parametrize(("check", "names"), [(":", []), ("exit 1", ["db"])], ids=["passes", "fails"])
def test_the_run_waits_for_the_first_result_of_a_container_health_check(
    docker, trial, tmp_path, check, names
):
    health = {"test": ["CMD", "sh", "-c", check], "interval": "8s", "retries": 2}
    project = {"one": SERVICE, "db": {"image": GOOD, "command": ["sleep", "3600"], "healthcheck": health}}
    result = trial(write(tmp_path, {"services": project}, []), "--json").end(WITHIN_S)
    assert [one["name"] for one in result.verdict.get("containers", ())] == names, result
    assert result.code == (3 if names else 0), result
