"""Trials on networks that real Docker Compose deploys, in a private engine."""

from __future__ import annotations

import re
import shutil
import signal
import subprocess

import pytest

from faults.agent.discovery.container_engines import lifecycle_commands
from tests.builders.etcd_image import FAULTY, GOOD
from tests.system.compose_trials import MARKS, NODES, SERVICE, WITHIN_S, deployments, leftovers, write
from tests.system.conftest import SCENARIOS, seatrial, wait_for

pytestmark = MARKS

EXAMPLE = SCENARIOS.parent / "deploy"
PRINT_MOUNTS = "while read mount; do echo $name $$mount >&2; done < /proc/self/mountinfo"
LONG_PAUSE = [{"at": "0s", "for": "10m", "pause": {"pick": 1}}]


def test_compose_deployment_supports_setup_steps_disk_wipes_upgrades_and_late_node_starts(
    docker, trial, tmp_path
):
    precious = docker("volume", "create")
    (tmp_path / "bound").mkdir()
    disks = ["named:/named", "/anonymous", "./bound:/bound"]
    services = {
        "one": {**SERVICE, "container_name": "wiped", "volumes": disks, "restart": "always"},
        "pair": {**SERVICE, "deploy": {"replicas": 2}, "volumes": ["/anonymous"], "ports": ["7999:80"]},
        "late": {**SERVICE, "labels": {}},
    }
    file = write(
        tmp_path,
        {"services": services, "volumes": {"named": {"name": precious}}},
        [
            {"at": "1s", "restart": {"of": "wiped", "wipe": True}},
            {"at": "1s", "upgrade": {"of": "pair-1", "to": "v2"}},
            {"at": "1s", "start": "late-1"},
            {"at": "2s", "for": "3s", "pause": "pair-2"},
        ],
        nodes=[
            {"group": "main", "find": NODES["find"], "versions": {"v2": {"image": FAULTY}}},
            {"group": "joiners", "find": {"service": "late"}, "waits": True},
        ],
        setup={"of": "pair-1", "after": "start", "run": ["sh", "-c", PRINT_MOUNTS]},
    )
    running = trial(file)
    result = running.end(WITHIN_S)
    assert result.code == 0, result
    logs = {log.stem: log.read_text().splitlines() for log in running.directory.glob("logs/*.log")}
    assert (logs["wiped"][0], logs["wiped"][-1]) == ("old", "old")
    assert [event["gone"] for event in running.events("wiped")] == [True]
    assert logs["pair-1"] == ["old", "new /anonymous"]
    assert logs["pair-2"] == logs["late-1"] == ["old"]
    (anonymous,) = re.findall(r"pair-1 .*/volumes/(\w+)/_data /anonymous", "\n".join(logs["setup"]))
    assert anonymous not in docker("volume", "ls")
    digests = {f"sha256:{row['sha256']}" for row in running.events("programs")[0]["programs"]}
    assert digests == set(docker("image", "inspect", "--format", "{{.Id}}", GOOD, FAULTY).split())
    assert leftovers(docker, tmp_path) == []
    assert list((tmp_path / "bound").iterdir()) == []
    assert docker("volume", "rm", precious) == precious


@pytest.mark.core("fault-SIGKILL")
@pytest.mark.parametrize(
    ("phase", "how"),
    [("deploying", "SIGINT"), ("deploying", "SIGKILL"), ("fault", "SIGINT"), ("fault", "SIGKILL")],
)
def test_nothing_remains_after_a_signal(docker, trial, tmp_path, phase, how):
    (tmp_path / "bound").mkdir()
    (tmp_path / "bound/node.key").touch()
    services = {"one": {**SERVICE, "volumes": ["named:/named", "./bound:/bound"]}, "two": dict(SERVICE)}
    if phase == "deploying":  # never completes
        services["two"]["depends_on"] = {"one": {"condition": "service_completed_successfully"}}
    running = trial(write(tmp_path, {"services": services, "volumes": {"named": {}}}, LONG_PAUSE))
    if phase == "fault":
        running.wait_event("paused", WITHIN_S)
    record = wait_for(lambda: list(tmp_path.glob("state/*.deployment")), WITHIN_S, "the undo record")[0]
    wait_for(lambda: docker("ps", "-q", "-f", f"name={record.stem}").split(), WITHIN_S, "a container")
    running.process.send_signal(signal.Signals[how])
    result = running.end(WITHIN_S)
    assert list(running.directory.rglob("node.key")) == []
    if how == "SIGKILL":
        assert list(tmp_path.glob("state/**/node.key"))
        assert leftovers(docker, tmp_path)
        healed = seatrial("heal", str(tmp_path), within_s=WITHIN_S)
        assert f"undone: deployment {record.stem}" in healed.out, healed
    else:
        assert result.code == 4, result
    assert leftovers(docker, tmp_path) == []


def test_node_crash_during_deployment_is_reported_and_the_failed_network_can_be_kept(docker, trial, tmp_path):
    crashing = {**SERVICE, "command": ["sh", "-c", "echo bad genesis; exit 3"]}
    running = trial(write(tmp_path, {"services": {"one": crashing}}, LONG_PAUSE), "--keep-failed")
    result = running.end(WITHIN_S)
    assert result.code == 4, result
    assert "one-1" in running.events("end")[0]["detail"]
    assert running.events("end")[0]["cause"] == "node_exited"
    assert "raise 'within'" not in result.out
    assert "bad genesis" in running.events("end")[0]["detail"]
    assert leftovers(docker, tmp_path)
    seatrial("heal", str(tmp_path), within_s=WITHIN_S)
    assert leftovers(docker, tmp_path) == []
    assert (running.directory / "logs/one-1.log").read_text() == "bad genesis\n"


def test_a_node_exit_right_after_an_upgrade_counts_as_a_crash(docker, trial, tmp_path):
    command = ["sh", "-c", f"[ -f /anonymous/used ] && exit 7; {SERVICE['command'][2]}"]
    services = {"one": {**SERVICE, "command": command, "volumes": ["/anonymous"]}, "two": SERVICE}
    upgrade = [{"at": "1s", "upgrade": {"of": "one-1", "to": "v2"}}]
    nodes = {**NODES, "versions": {"v2": {"image": FAULTY}}}
    running = trial(write(tmp_path, {"services": services}, upgrade, nodes=nodes))
    result = running.end(WITHIN_S)
    assert result.code == 1, result
    assert [event["node"] for event in running.events("exited") if not event["expected"]] == ["one-1"]


@pytest.mark.parametrize("policy", ["no", "always"])
def test_a_node_exit_right_after_a_restart_counts_as_a_crash_with_a_custom_up_command(
    docker, trial, tmp_path, policy
):
    command = ["sh", "-c", f"[ -f /anonymous/used ] && exit 7; {SERVICE['command'][2]}"]
    services = {
        "one": {**SERVICE, "command": command, "volumes": ["/anonymous"], "restart": policy},
        "b": SERVICE,
        "c": SERVICE,
    }
    compose = ["docker-compose", "--project-name", "$deployment"]
    deploy = {"up": [*compose, "up", "--detach"], "down": [*compose, "down", "--volumes"]}
    network = {
        "deploy": deploy,
        "project": "$deployment",
        "nodes": {**NODES, "names": ["one-1", "b-1", "c-1"]},
    }
    timeline = [{"at": "1s", "for": "2s", "kill": "one-1"}]
    running = trial(write(tmp_path, {"services": services}, timeline, **network), "--allow-exec")
    result = running.end(WITHIN_S)
    assert result.code == 1, result
    assert {event["node"] for event in running.events("exited") if not event["expected"]} == {"one-1"}


@pytest.mark.parametrize(
    "fault", [{"restart": "one-1"}, {"upgrade": {"of": "one-1", "to": "v2"}}], ids=["restart", "upgrade"]
)
def test_a_restart_policy_does_not_hide_a_crash(docker, trial, tmp_path, fault):
    """The node fails at once on its first two restarts, because the old image may get one of them."""
    count = "echo >> /anonymous/starts; n=0; while read line; do n=$$((n+1)); done < /anonymous/starts"
    command = ["sh", "-c", f"{count}; case $$n in 2|3) exit 7;; esac; {SERVICE['command'][2]}"]
    one = {**SERVICE, "command": command, "volumes": ["/anonymous"], "restart": "always"}
    services = {"one": one, "two": SERVICE, "init": {"image": FAULTY, "command": ["sh", "-c", ":"]}}
    nodes = {**NODES, "versions": {"v2": {"image": GOOD}}}
    running = trial(write(tmp_path, {"services": services}, [{"at": "1s", **fault}], nodes=nodes))
    result = running.end(WITHIN_S)
    assert result.code == 1, result
    assert re.search(r"one-1( \(\w+\))?: exited unexpectedly", result.out)
    assert {row["program"] for row in running.events("programs")[0]["programs"]} == {GOOD, FAULTY}


def test_a_crash_during_the_deployment_makes_the_run_inconclusive(docker, trial, tmp_path):
    """The node fails on its first start, and has recovered when Compose returns."""
    script = f"[ -f /anonymous/failed ] || {{ : > /anonymous/failed; exit 7; }}; {SERVICE['command'][2]}"
    one = {**SERVICE, "command": ["sh", "-c", script], "volumes": ["/anonymous"], "restart": "always"}
    services = {"one": one, "init": {"image": GOOD, "command": ["sleep", "8"]}}
    services["two"] = {**SERVICE, "depends_on": {"init": {"condition": "service_completed_successfully"}}}
    timeline = [{"at": "1s", "for": "2s", "pause": "two-1"}]
    result = trial(write(tmp_path, {"services": services}, timeline), "--json").end(WITHIN_S)
    assert result.code == 3, result
    assert result.verdict["gaps"] == ["expectation"]
    assert [(one["kind"], one["nodes"]) for one in result.verdict["incidents"]] == [("crash", ["one-1"])]


def test_ctrl_c_while_a_node_is_down_leaves_no_fault(docker, trial, tmp_path):
    services = dict.fromkeys(("one", "two", "three"), SERVICE)
    running = trial(write(tmp_path, {"services": services}, [{"at": "0s", "for": "10m", "kill": "one-1"}]))
    running.wait_event("processes", WITHIN_S)
    running.process.send_signal(signal.SIGINT)
    result = running.end(WITHIN_S)
    assert result.code == 4, result
    assert leftovers(docker, tmp_path) == []


def test_restart_fault_stops_a_container_only_once_under_any_docker_restart_policy(docker, trial, tmp_path):
    services = {
        policy: {**SERVICE, "restart": policy} for policy in ("always", "unless-stopped", "on-failure")
    }
    timeline = [{"at": f"{1 + 3 * i}s", "restart": f"{name}-1"} for i, name in enumerate(services)]
    running = trial(write(tmp_path, {"services": services}, timeline))
    result = running.end(WITHIN_S)
    assert result.code == 0, result
    assert len(running.events("exited")) == len(timeline)


def test_a_replaced_container_keeps_only_its_volumes(docker, trial, tmp_path):
    script = "for file in /mark /anonymous/mark; do [ -e $$file ] && echo $$file; echo > $$file; done; "
    script += "trap 'exit 0' TERM; echo old; sleep 3600 & wait"
    service = {**SERVICE, "command": ["sh", "-c", script], "volumes": ["/anonymous"]}
    file = write(tmp_path, {"services": {"one": service}}, [{"restart": {"signal": "term", "replace": True}}])
    file.write_text(file.read_text().replace('"seatrial": 1', '"seatrial": 2'))
    running = trial(file)
    result = running.end(WITHIN_S)
    assert result.code == 0, result
    assert (running.directory / "logs/one-1.log").read_text().split() == ["old", "/anonymous/mark", "old"]


def test_ctrl_c_during_a_wipe_leaves_no_undo_record(docker, trial, tmp_path):
    services = {"one": {**SERVICE, "volumes": ["/anonymous"]}, "two": SERVICE}
    timeline = [{"at": "1s", "restart": {"of": "one-1", "wipe": True}}, {"at": "10m", "restart": "two-1"}]
    running = trial(write(tmp_path, {"services": services}, timeline))
    running.wait_event("replace", WITHIN_S)
    (name,) = deployments(tmp_path)
    docker("rm", "--force", f"{name}-one-1", check=False)  # as when the replacement is cut short
    running.process.send_signal(signal.SIGINT)
    result = running.end(WITHIN_S)
    assert result.code == 4, result
    assert seatrial("heal", str(tmp_path), within_s=WITHIN_S).code == 0
    assert leftovers(docker, tmp_path) == []


def test_a_failed_pull_is_reported(docker, trial, tmp_path):
    running = trial(
        write(tmp_path, {"services": {"one": {**SERVICE, "image": "127.0.0.1:1/no"}}}, LONG_PAUSE)
    )
    assert running.end(WITHIN_S).code == 4
    assert "the image pull of 127.0.0.1:1/no failed" in running.events("end")[0]["detail"]


def test_custom_up_and_down_commands_deploy_and_remove_the_network(docker, trial, tmp_path):
    deploy = {
        "up": ["docker", "run", "--detach", "--name", "$deployment-solo", GOOD, "sleep", "3600"],
        "down": ["docker", "rm", "--force", "$deployment-solo"],
    }
    nodes = {"find": {"name": "$deployment-*"}, "names": ["solo"]}
    file = write(tmp_path, {}, [{"at": "1s", "for": "3s", "pause": "solo"}], deploy=deploy, nodes=nodes)
    result = trial(file, "--allow-exec").end(WITHIN_S)
    assert result.code == 0, result
    assert leftovers(docker, tmp_path) == []


@pytest.mark.parametrize(("image", "code"), [(GOOD, 0), (FAULTY, 1)], ids=["good", "faulty"])
def test_the_shipped_gate_passes_for_a_good_image_and_fails_for_a_faulty_image(docker, tmp_path, image, code):
    gate = shutil.copytree(EXAMPLE, tmp_path / "example") / "gate.yaml"
    gate.write_text(gate.read_text().replace("quay.io/coreos/etcd:v3.5.15", image))
    result = seatrial("gate", str(gate), "--jobs", "3", "--out", str(tmp_path / "runs"), within_s=850)
    assert result.code == code, result
    assert len(deployments(tmp_path)) >= (3 if code else 6)
    digest = docker("image", "inspect", "--format", "{{.Id}}", image).removeprefix("sha256:")
    assert digest in next(tmp_path.glob("runs/*/evidence.json")).read_text()
    assert leftovers(docker, tmp_path) == []


def test_the_down_command_stops_a_container_with_sigkill_only(docker):
    """As PID 1, a Go program exits with code 2 on an early SIGTERM, which would look like a crash."""
    container = docker("run", "--detach", "--restart", "always", GOOD, "sleep", "3600")
    try:
        for _ in range(2):  # also when it has stopped
            subprocess.run(lifecycle_commands(["docker"], container)["down"], check=True, capture_output=True)
        selection = ["--since=10m", "--until=-2s", f"-f=container={container}", "-f=event=kill"]  # 2 s ahead
        assert docker("events", *selection, "--format", "{{.Actor.Attributes.signal}}").split() == ["9"]
        assert docker("inspect", "--format", "{{.State.Status}}", container) == "exited"
    finally:
        docker("rm", "--force", container)


@pytest.mark.parametrize("policy", ["no", "always"])
def test_containers_that_exit_by_plan_are_upgraded(docker, trial, tmp_path, policy):
    halt = "{ until [ -f /shared/halt ]; do sleep 0.2; done; echo NEEDED; exit 2; }"
    command = ["sh", "-c", SERVICE["command"][2].replace("sleep", f"[ $$image = new ] || {halt}\nsleep")]
    service = {**SERVICE, "command": command, "volumes": ["./shared:/shared:ro"], "restart": policy}
    (tmp_path / "shared").mkdir()
    upgrade = [{"when": {"log": "NEEDED"}, "within": "2m", "upgrade": {"to": "v2", "upon": "exit"}}]
    nodes = {"group": "main", "find": NODES["find"], "versions": {"v2": {"image": FAULTY}}}
    running = trial(write(tmp_path, {"services": {"one": service, "two": service}}, upgrade, nodes=nodes))
    running.wait_event("steady", WITHIN_S)
    (tmp_path / "shared" / "halt").touch()
    result = running.end(WITHIN_S)
    assert result.code == 0, result
