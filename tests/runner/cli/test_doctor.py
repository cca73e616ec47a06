"""``seatrial doctor``: real probes, as root and unprivileged, and remedies for missing capabilities."""

import json
import os
import pwd
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from runner.engine.diagnostics import machine
from runner.networks.config import DriverKeys
from runner.networks.drivers import DRIVERS, DriverEntry
from runner.networks.kubernetes.config import Pods
from tests import world_readable_checkout

pytestmark = pytest.mark.long

NO_SERVERS = {"DOCKER_HOST": "unix:///nonexistent/docker.sock", "KUBECONFIG": os.devnull}


@pytest.fixture(autouse=True)
def _no_servers(monkeypatch):
    """Keep the tests away from the developer's own Docker engine and cluster."""
    for name, value in NO_SERVERS.items():
        monkeypatch.setenv(name, value)


@pytest.mark.lab
def test_doctor_finds_the_required_capabilities_on_this_machine(program):
    done = program("doctor", "--json")
    report = json.loads(done.stdout)
    found = {f["title"]: f for f in report["findings"]}
    assert found["cgroups"]["name"] == "cgroups"
    assert found["Python"]["ok"]
    needed = [f for f in report["findings"] if f["needed"]]
    assert report["local"] is all(f["ok"] for f in needed)
    assert done.returncode == (0 if report["local"] else 4)
    assert all(f["ok"] or f["remedy"] for f in report["findings"])
    for name in (
        "virtual links and addresses",
        "nftables (network partitions)",
        "ptrace (clock skew)",
        "vDSO patching (clock skew)",
    ):
        assert found[name]["ok"], found[name]


@pytest.mark.lab
def test_probes_leave_no_interfaces_or_processes_behind():
    link = subprocess.run(["ls", "/sys/class/net"], capture_output=True, text=True, check=True).stdout
    results, refused = machine.run_probes()
    assert not refused
    links = {"shaping", "netem", "htb", "nfqueue"}
    assert set(results) == {"namespaces", "links", "nftables", "ptrace", "vdso"} | links
    assert results["shaping"]["ok"] == (
        (results["netem"]["ok"] and results["htb"]["ok"]) or results["nfqueue"]["ok"]
    )
    assert subprocess.run(["ls", "/sys/class/net"], capture_output=True, text=True, check=True).stdout == link
    children = Path(f"/proc/self/task/{os.getpid()}/children")
    assert not children.exists() or "probes" not in children.read_text()


@pytest.mark.root
def test_doctor_works_unprivileged_with_home_unset():
    """If user nobody cannot run this interpreter, the system interpreter runs with Seatrial's modules."""
    user = pwd.getpwnam("nobody")

    def become():
        os.setgroups([])
        os.setgid(user.pw_gid)
        os.setuid(user.pw_uid)

    env = {"PATH": os.environ["PATH"], "PYTHONDONTWRITEBYTECODE": "1", **NO_SERVERS}
    env["PYTHONPATH"] = os.pathsep.join(
        map(str, (world_readable_checkout.checkout(), world_readable_checkout.packages()))
    )
    pythons = [os.path.realpath(sys.executable), shutil.which("python3", path="/usr/bin") or ""]
    for python in filter(None, pythons):
        argv = [python, "-c", "import sys; sys.exit(sys.version_info[:2] != tuple(map(int, sys.argv[1:])))"]
        if subprocess.run([*argv, *map(str, sys.version_info[:2])], check=False).returncode:
            pytest.skip("the system's interpreter is of another version than the installed modules")
        try:
            done = subprocess.run(
                [python, "-m", "runner.cli.main", "doctor", "--json"],
                capture_output=True,
                text=True,
                env=env,
                cwd="/",
                preexec_fn=become,
                timeout=60,
                check=False,
            )
        except PermissionError:
            continue
        assert "Traceback" not in done.stderr
        report = json.loads(done.stdout)
        assert done.returncode == (0 if report["local"] else 4)
        details = {f["name"]: f["detail"] for f in report["findings"]}
        assert details["root"] == "no"
        return
    pytest.skip("no interpreter is executable by user nobody")


def test_forbidden_user_namespaces_are_reported_with_the_fix(call, monkeypatch):
    refusal = "AppArmor forbids ordinary users to make user namespaces; run as root, or: sudo sysctl x=0"
    monkeypatch.setattr(machine, "run_probes", lambda: ({}, refusal))
    monkeypatch.setattr(
        machine, "_agent", lambda: machine.Capability("the agent, end to end", False, True, "x", "y")
    )
    done = call("doctor")
    assert done.exit_code == 4
    assert refusal in done.stdout
    assert "Trials cannot run on this machine" in done.stdout


def test_missing_optional_capabilities_do_not_fail_doctor(call, monkeypatch):
    needed = ("namespaces", "links", "nftables", "ptrace", "vdso")
    results = {name: {"ok": name in needed, "detail": "x"} for name in (*needed, "netem", "nfqueue")}
    monkeypatch.setattr(machine, "run_probes", lambda: (results, ""))
    monkeypatch.setattr(
        machine, "_agent", lambda: machine.Capability("the agent, end to end", True, True, "x")
    )
    done = call("doctor")
    assert done.exit_code == 0
    assert "modprobe sch_netem" in done.stdout
    results["vdso"] = {"ok": False, "detail": "refused"}
    assert call("doctor").exit_code == 4


def test_probe_failure_is_reported_instead_of_raised(monkeypatch):
    monkeypatch.setattr(machine.sys, "executable", "/does/not/exist")
    results, refused = machine.run_probes()
    assert results == {}
    assert "did not finish" in refused


@pytest.mark.root
def test_attach_driver_self_check_passes_as_root():
    from runner.networks.attach import AttachDriver

    found = AttachDriver.installed()
    assert found.ok, found.detail


def test_doctor_runs_the_selected_drivers_own_checks(call, monkeypatch):
    monkeypatch.setitem(DRIVERS, "ships", DriverEntry(f"{__name__}:Ships", f"{__name__}:Port"))
    done = call("doctor", "--driver", "ships")
    assert done.exit_code == 4
    assert (
        "Required for trials in this port:\n"
        "  missing  berth: all are taken\n           come back at high tide" in (done.stdout)
    )
    monkeypatch.setattr(Ships, "full", False)
    done = call("doctor", "--driver", "ships")
    assert done.exit_code == 0
    assert "Trials can run in this port." in done.stdout
    assert "nodes and hosts: not checked" in done.stdout
    monkeypatch.setattr(Port, "groups", Pods)
    assert "pods and hosts: not checked" in call("doctor", "--driver", "ships").stdout


def test_unknown_driver_is_rejected_with_the_valid_names(call):
    done = call("doctor", "--driver", "shps")
    assert done.exit_code == 2
    assert "unknown driver 'shps': expected one of local, attach, " in done.stderr


class Port(DriverKeys):
    """``driver: ships`` finds ships."""

    where = "in this port"


class Ships:
    full = True

    @classmethod
    def installed(cls):
        detail = "all are taken" if cls.full else "one is free"
        return machine.Capability("berth", not cls.full, False, detail, "come back at high tide")
