"""What works with ``docker compose up`` also works after a wipe, an upgrade and a late start."""

from __future__ import annotations

import json
import os
import signal

import pytest

from runner.campaigns.trial_identity import differences, of_scenario
from runner.networks.deploy.compose_storage import MountCopies
from runner.networks.docker.engine import DockerEngine
from runner.networks.program_lookup import path
from runner.scenario import load
from tests.builders.etcd_image import FAULTY, GOOD
from tests.dockerd import IMAGE
from tests.system.compose_trials import MARKS, NODES, SERVICE, WITHIN_S, deployments, leftovers, write
from tests.system.conftest import wait_for

pytestmark = MARKS

UPGRADABLE = {**NODES, "versions": {"v2": {"image": FAULTY}}}
IDLE = "trap 'exit 0' TERM; sleep 3600 & wait"
HELPER = {"image": GOOD, "healthcheck": {"test": ["CMD", "sh", "-c", ":"]}}
"""The health check marks it as long-running, so that the end of a run does not wait for it."""
CONFIGURED = f"""\
read config < /node.toml; read secret < /run/secrets/key; read key < /node.key
[ "$config $secret $key" = "a$ b c" ] || exit 3
echo old; {IDLE}
"""
NAMESPACE = "while read line; do case $line in *eth0*) echo connected;; esac; done < /proc/net/dev"
SEND = """\
import socket, sys, uuid
link, instance = socket.socket(type=socket.SOCK_DGRAM), uuid.uuid4().hex
link.bind(("", 7000))
link.settimeout(0.02)
print("old", instance, flush=True)
while True:
    try:
        link.sendto(instance.encode(), (sys.argv[1], 7000))
        print("from", link.recv(99).decode(), flush=True)
    except OSError:
        pass
"""


def shell(script: str) -> list[str]:
    return ["sh", "-c", script.replace("$", "$$")]


def logs_of(running) -> dict[str, list[str]]:
    return {log.stem: log.read_text().splitlines() for log in running.directory.glob("logs/*.log")}


def test_configs_secrets_hooks_and_sidecars_work_after_an_upgrade_and_a_late_start(docker, trial, tmp_path):
    project = tmp_path / "project"
    project.mkdir()
    (project / ".env").write_text("NODE_KEY=b\n")
    (project / "node.key").write_text("c\n")
    (project / "node.key").chmod(0o600)
    os.chown(project / "node.key", 1234, 1234)
    node = {
        **SERVICE,
        "command": shell(CONFIGURED),
        "user": "1234:1234",
        "volumes": ["./node.key:/node.key"],
        "configs": [{"source": "node", "target": "/node.toml"}],
        "secrets": ["key"],
        "post_start": [{"command": shell("echo hooked > /proc/1/fd/1")}],
    }
    services = {
        "one": node,
        "late": {**node, "labels": {}, "volumes": ["./node.key:/node.key:ro"], "deploy": {"replicas": 2}},
        "exporter": {**HELPER, "command": shell(f"{NAMESPACE}; {IDLE}"), "network_mode": "service:one"},
        "proxy": {**HELPER, "command": shell(f"{NAMESPACE}; {IDLE}"), "network_mode": "service:late"},
    }
    files = {"configs": {"node": {"content": "a$$\n"}}, "secrets": {"key": {"environment": "NODE_KEY"}}}
    (project / "compose.yaml").write_text(json.dumps({"services": services, **files}))
    file = write(
        tmp_path,
        {},
        [{"at": "1s", "upgrade": {"of": "one-1", "to": "v2"}}, {"at": "1s", "start": "late-1"}],
        deploy={"compose": "project/compose.yaml"},
        nodes=[UPGRADABLE, {"group": "joiners", "find": {"service": "late"}, "waits": True}],
    )
    running = trial(file)
    result = running.end(WITHIN_S)
    assert result.code == 0, result
    logs = logs_of(running)
    assert sorted(logs["one-1"]) == ["hooked", "hooked", "old", "old"]
    assert (sorted(logs["late-1"]), logs["late-2"]) == (["hooked", "old"], [])
    assert (logs["exporter-1"], logs["proxy-1"]) == (["connected"] * 2, ["connected"])
    assert leftovers(docker, tmp_path) == []


@pytest.mark.parametrize(("policy", "hooks"), [("no", 2), ("always", 1)])
def test_hooks_run_again_after_a_kill_unless_the_service_has_a_restart_policy(
    docker, trial, tmp_path, policy, hooks
):
    hook = [{"command": shell("echo hooked > /proc/1/fd/1")}]
    services = {"one": {**SERVICE, "restart": policy, "post_start": hook}, "b": SERVICE, "c": SERVICE}
    running = trial(write(tmp_path, {"services": services}, [{"at": "1s", "for": "2s", "kill": "one-1"}]))
    result = running.end(WITHIN_S)
    assert result.code == 0, result
    assert logs_of(running)["one-1"].count("hooked") == hooks


def test_a_replaced_node_keeps_its_references_to_other_services(docker, trial, tmp_path):
    helper = {**HELPER, "command": shell(IDLE)}
    slow_hook = [{"command": shell("sleep 10")}]
    joined = {"network_mode": "service:pod", "volumes_from": ["store:ro"], "depends_on": ["init"]}
    services = {
        "one": {**SERVICE, **joined},
        "two": {**SERVICE, "links": ["store:database"], "volumes": [".:/project"], "pre_start": slow_hook},
        "pod": helper,
        "store": {**helper, "volumes": ["/store"]},
        "init": {"image": GOOD, "command": shell("echo once")},
        "debugger": {**helper, "pid": "service:two"},
    }
    timeline = [
        {"at": "1s", "upgrade": {"of": "one-1", "to": "v2"}},
        {"at": "1s", "restart": {"of": "two-1", "wipe": True}},
    ]
    running = trial(
        write(tmp_path, {"services": services}, timeline, nodes={**UPGRADABLE, "ports": {"p2p": 7000}})
    )
    result = running.end(WITHIN_S)
    assert result.code == 0, result
    logs = logs_of(running)
    assert (logs["one-1"], logs["two-1"], logs["init-1"]) == (["old", "new"], ["old", "old"], ["once"])
    assert leftovers(docker, tmp_path) == []


def test_a_partition_applies_to_a_replaced_node_from_its_first_packet(docker, trial, tmp_path):
    services = {
        name: {**SERVICE, "image": IMAGE, "command": ["python3", "-S", "-c", SEND, peer], "entrypoint": []}
        for name, peer in (("one", "two"), ("two", "three"), ("three", "two"))
    }
    services["one"]["depends_on"] = ["two"]  # a DNS lookup of an absent peer can block until the fault
    timeline = [
        {"at": "1s", "for": "10m", "isolate": "one-1"},
        {"at": "3s", "restart": {"of": "one-1", "wipe": True}},
    ]
    running = trial(write(tmp_path, {"services": services}, timeline))
    running.wait_event("started", WITHIN_S, node="one-1", why="restart")
    running.wait_event("wiped", WITHIN_S)
    (name,) = deployments(tmp_path)
    instance = wait_for(lambda: docker("logs", f"{name}-one-1").split(), WITHIN_S, "the new node's output")[1]
    sent = len(docker("logs", f"{name}-two-1"))
    wait_for(lambda: [True] * (len(docker("logs", f"{name}-two-1")) > sent + 2000), WITHIN_S, "more packets")
    received = docker("logs", f"{name}-two-1")
    running.process.send_signal(signal.SIGINT)
    running.end(WITHIN_S)
    assert instance not in received
    assert logs_of(running)["one-1"][0].split()[1] in received


def test_copy_of_a_bind_mount_preserves_file_owner_and_mode_and_can_be_removed(docker, tmp_path):
    source = tmp_path / "home"
    (source / "config").mkdir(parents=True)
    (source / "config/node.key").touch(0o600)
    os.chown(source / "config/node.key", 1234, 4321)
    copies = MountCopies(DockerEngine(), tmp_path / "seatrial-test.mounts", IMAGE)
    copies.copy(source, [])
    found = (copies.of(source) / "config/node.key").stat()
    assert (found.st_uid, found.st_gid, found.st_mode & 0o777) == (1234, 4321, 0o600)
    copies.remove()
    assert not copies.folder.exists()


@pytest.mark.core
@pytest.mark.parametrize("has_pwd", [True, False], ids=["shell", "sudo"])
def test_a_mount_whose_path_has_a_variable_counts_as_a_trial_input(tmp_path, monkeypatch, has_pwd):
    monkeypatch.setenv("PATH", path())
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("PWD", str(tmp_path)) if has_pwd else monkeypatch.delenv("PWD", raising=False)
    (tmp_path / "build").mkdir()
    services = {"one": {**SERVICE, "volumes": ["${PWD}/build:/chain"]}}
    scenario = load(
        write(tmp_path, {"services": services}, []).read_text(), file=str(tmp_path / "test.yaml")
    ).scenario
    before = of_scenario(scenario)
    (tmp_path / "build/genesis.json").write_text("{}")
    (difference,) = differences(before, of_scenario(scenario))
    assert "build" in difference


def test_a_sidecar_follows_its_node_through_a_restart_and_a_kill(docker, trial, tmp_path):
    exporter = {**HELPER, "command": shell(f"{NAMESPACE}; {IDLE}"), "network_mode": "service:one"}
    services = {"one": SERVICE, "b": SERVICE, "c": SERVICE, "exporter": {**exporter, "restart": "always"}}
    timeline = [{"at": "1s", "restart": "one-1"}, {"at": "8s", "for": "1s", "kill": "one-1"}]
    running = trial(write(tmp_path, {"services": services}, timeline))
    result = running.end(WITHIN_S)
    assert result.code == 0, result
    assert logs_of(running)["exporter-1"][1:] in (["connected"], ["connected"] * 2)  # a slow start is skipped
