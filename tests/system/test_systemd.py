"""Units that systemd would restart stay down during a kill fault and return to systemd afterwards.

A real systemd and the whole trial run in private namespaces.
"""

from __future__ import annotations

import contextlib
import json
import os
import shutil
import subprocess
import time
from pathlib import Path

import pytest

from tests.system.conftest import COMMAND, ROOT

pytestmark = [pytest.mark.system, pytest.mark.root]

SYSTEMD = "/usr/lib/systemd/systemd"
OLD = Path("/sys/fs/cgroup/systemd")
"""Where systemd has its groups if those of the kernel are of version 1."""
BOOT = """set -e
mount -t proc proc /proc
ip link set lo up
mount -t tmpfs tmpfs /run
cp -r "$1" /run/units
mount -t tmpfs tmpfs /sys/fs/cgroup
if [ "$2" = old ]; then
  mkdir /sys/fs/cgroup/systemd
  mount -t cgroup -o none,name=systemd,xattr cgroup /sys/fs/cgroup/systemd
else
  mount -t cgroup2 cgroup2 /sys/fs/cgroup
fi
exec env -i container=docker PATH="$PATH" SYSTEMD_UNIT_PATH=/run/units "$3" --system --unit=few.target
"""
UNIT = """[Unit]
DefaultDependencies=no
[Service]
ExecStart=/bin/sleep 999
Restart=always
"""
SCENARIO = """
seatrial: 1
network:
  driver: attach
  disposable: true
  nodes: {count: 3, names: n, find: {unit: chain@$index.service}, addresses: [127.0.0.1$index], ports: {p2p: 7000}}
timeline: [{at: 1s, FAULT, name: crash}]
expect: [{after: crash, within: 12s, that: up}]
"""


@pytest.fixture(scope="module")
def systemd(tmp_path_factory):
    """Yield the command prefix that enters a systemd instance with three units."""
    if not os.path.exists(SYSTEMD) or shutil.which("unshare") is None:
        pytest.skip("systemd is missing (Debian: systemd)")
    folder = tmp_path_factory.mktemp("units")
    for name in ("sysinit", "basic", "shutdown", "few"):
        wants = "Wants=chain@1.service chain@2.service chain@3.service" if name == "few" else ""
        (folder / f"{name}.target").write_text(f"[Unit]\nDefaultDependencies=no\n{wants}\n")
    (folder / "chain@.service").write_text(UNIT)
    group = (OLD if OLD.is_dir() else OLD.parent) / f"seatrial-{os.getpid()}"
    group.mkdir()
    space = ["unshare", "-fpmuinC", "--kill-child"]
    boot = ["sh", "-c", BOOT, "sh", str(folder), "old" if OLD.is_dir() else "new", SYSTEMD]
    enter = ["sh", "-c", 'echo $$ >"$0"; exec "$@"', str(group / "cgroup.procs")]
    quiet = subprocess.DEVNULL
    process = subprocess.Popen([*enter, *space, *boot], stdin=quiet, stdout=quiet, stderr=quiet)
    try:
        yield _inside(process)
    finally:
        process.kill()
        process.wait()
        for _ in range(50):  # its groups go with its last process
            for below, _, _ in os.walk(group, topdown=False):
                with contextlib.suppress(OSError):
                    os.rmdir(below)
            if not group.exists():
                break
            time.sleep(0.1)


def _inside(process: subprocess.Popen[bytes]) -> list[str]:
    deadline = time.monotonic() + 20
    while time.monotonic() < deadline and process.poll() is None:
        first = Path(f"/proc/{process.pid}/task/{process.pid}/children").read_text().split()
        if first:
            inside = ["nsenter", "-p", "-m", "-u", "-n", "-C", "-t", first[0]]
            argv = [*inside, "systemctl", "is-active", "chain@3.service"]
            if subprocess.run(argv, capture_output=True, check=False).returncode == 0:
                return inside
        time.sleep(0.1)
    pytest.skip("systemd does not run in namespaces of its own here")


@pytest.mark.parametrize(
    "fault",
    ["for: 4s, kill: n1", "for: 12s, kill: n1, flap: {every: 2s, for: 1s}", "restart: n1"],
    ids=["kill", "loop", "restart"],
)
def test_killed_unit_is_kept_down_and_then_restarted_by_systemd(systemd, fault, tmp_path):
    """The crash loop case exceeds systemd's start rate limit."""
    path = tmp_path / "units.yaml"
    path.write_text(SCENARIO.replace("FAULT", fault))
    arguments = [*COMMAND, "run", str(path), "--json", "--out", str(tmp_path / "runs")]
    env = {**os.environ, "SEATRIAL_STATE": str(tmp_path / "state")}
    ended = subprocess.run(
        [*systemd, *arguments], cwd=ROOT, env=env, capture_output=True, text=True, check=False
    )
    assert ended.returncode == 0, ended.stdout + ended.stderr
    (crash,) = json.loads(ended.stdout)["faults"]
    assert (crash["effective"], crash["healed"]) == (True, True)
    for i in (1, 2, 3):
        argv = [*systemd, "systemctl", "is-active", f"chain@{i}.service"]
        assert subprocess.run(argv, capture_output=True, text=True, check=False).stdout == "active\n"


CRASHES = {
    "once": ("Restart=always", "kill: n1, for: 2s", "once", "violated"),
    "once after a restart": ("Restart=always", "restart: n1", "once", "violated"),
    "never": ("Restart=always", "restart: n1", "never", "held"),
    "and fails the start command": (
        "Type=exec\nExecStartPost=/bin/sleep 0.3",
        "kill: n1, for: 2s",
        "always",
        "violated",
    ),
}


@pytest.mark.core("once")
@pytest.mark.parametrize(("settings", "fault", "when", "verdict"), CRASHES.values(), ids=CRASHES)
def test_a_unit_that_crashes_at_its_start_prevents_a_held_verdict(
    systemd, tmp_path, settings, fault, when, verdict
):
    unit, marker = f"{tmp_path.name}.service", tmp_path / "crash"
    crash = {"once": f"rm {marker}; exit 3", "always": "exit 3", "never": "true"}[when]
    start = f"/bin/sh -c 'if test -e {marker}; then {crash}; fi; exec sleep 999'"
    text = f"[Unit]\nDefaultDependencies=no\n[Service]\nExecStart={start}\n{settings}\n"
    install = f"cat > /run/units/{unit}; systemctl daemon-reload; systemctl start {unit}; sleep 0.5"
    subprocess.run([*systemd, "sh", "-ec", install], input=text, text=True, check=True)
    marker.touch()
    scenario = SCENARIO.replace("FAULT", fault).replace("chain@$index.service", unit)
    scenario = scenario.replace("count: 3", "count: 1").replace(
        "12s, that: up}", "6s, that: up}, {always: no_crash}"
    )
    path = tmp_path / "unit.yaml"
    path.write_text(scenario + "limits: {hit: 100%, lose_quorum: true}\n")
    argv = [*COMMAND, "run", str(path), "--json", "--fail-early", "--out", str(tmp_path / "runs")]
    env = {**os.environ, "SEATRIAL_STATE": str(tmp_path / "state")}
    ended = subprocess.run([*systemd, *argv], cwd=ROOT, env=env, capture_output=True, text=True, check=False)
    assert json.loads(ended.stdout)["verdict"] == verdict, ended.stdout + ended.stderr


def test_a_stop_has_the_timeout_of_its_unit_and_reports_a_fatal_signal(systemd, tmp_path):
    start = "/bin/sh -c 'trap \"exit 139\" TERM; sleep 999 & wait'"
    text = f"[Unit]\nDefaultDependencies=no\n[Service]\nExecStart={start}\nTimeoutStopSec=75\n"
    install = "cat > /run/units/stop.service; systemctl daemon-reload; systemctl start stop; sleep 0.5"
    subprocess.run([*systemd, "sh", "-ec", install], input=text, text=True, check=True)
    scenario = SCENARIO.replace("FAULT", "restart: {of: n1, signal: term}").replace("chain@$index", "stop")
    scenario = scenario.replace("count: 3", "count: 1").replace(
        "after: crash, within: 12s, that: up", "always: no_crash"
    )
    path = tmp_path / "unit.yaml"
    path.write_text(scenario + "limits: {hit: 100%, lose_quorum: true}\n")
    argv = [*COMMAND, "run", str(path), "--json", "--out", str(tmp_path / "runs")]
    env = {**os.environ, "SEATRIAL_STATE": str(tmp_path / "state")}
    ended = subprocess.run([*systemd, *argv], cwd=ROOT, env=env, capture_output=True, text=True, check=False)
    (stop,) = json.loads(ended.stdout)["stops"]
    assert (stop["timeout_s"], stop["code"], stop["outcome"], ended.returncode) == (75, 139, "crashed", 1)


def test_a_restart_by_the_watchdog_during_a_pause_is_no_crash(systemd, tmp_path):
    start = "/bin/sh -c 'while :; do systemd-notify WATCHDOG=1; sleep 0.5; done'"
    settings = "WatchdogSec=5\nNotifyAccess=all\nRestart=always\nLimitCORE=0"
    text = f"[Unit]\nDefaultDependencies=no\n[Service]\nExecStart={start}\n{settings}\n"
    install = "cat > /run/units/dog.service; systemctl daemon-reload; systemctl start dog; sleep 0.5"
    subprocess.run([*systemd, "sh", "-ec", install], input=text, text=True, check=True)
    scenario = SCENARIO.replace("FAULT", "pause: n1, for: 8s").replace("chain@$index", "dog")
    scenario = scenario.replace("count: 3", "count: 1").replace("that: up}", "that: up}, {always: no_crash}")
    path = tmp_path / "unit.yaml"
    path.write_text(scenario + "limits: {hit: 100%, lose_quorum: true}\n")
    argv = [*COMMAND, "run", str(path), "--json", "--out", str(tmp_path / "runs")]
    env = {**os.environ, "SEATRIAL_STATE": str(tmp_path / "state")}
    ended = subprocess.run([*systemd, *argv], cwd=ROOT, env=env, capture_output=True, text=True, check=False)
    no_crash = json.loads(ended.stdout)["expectations"][-1]
    assert (no_crash["verdict"], "watchdog" in str(no_crash["caveats"])) == ("held", True), ended.stdout
