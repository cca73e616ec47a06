"""Chaos Toolkit activities and probes in end-to-end trials, including third-party and misbehaving ones."""

from __future__ import annotations

import os
import shutil
import signal
import socket
import subprocess
import urllib.request
from collections.abc import Iterator
from itertools import pairwise
from pathlib import Path

import pytest

from tests.system.conftest import Footprint, descendants, started_at, wait_for

pytestmark = [pytest.mark.system, pytest.mark.lab]

EXEC = "--allow-exec"
HANGS = "{name: hangs, timeout: 4, provider: {type: process, path: sleep, arguments: ['300']}}"
SLOW = "provider: {type: process, path: sleep, arguments: ['1.5']}"
IDLE = "{type: python, module: chaosaddons.utils.idle, func: idle_for, arguments: {duration: 1.5}}"


def undo(mark: Path) -> str:
    """A rollback that leaves a mark."""
    return f"{{name: undo, provider: {{type: process, path: touch, arguments: ['{mark}']}}}}"


@pytest.fixture
def prometheus(tmp_path: Path) -> Iterator[int]:
    """Start a Prometheus that scrapes itself, and yield its port."""
    program = shutil.which("prometheus")
    if program is None:
        pytest.skip("prometheus is missing (Debian: prometheus)")
    with socket.socket() as free:
        free.bind(("127.0.0.1", 0))
        port = free.getsockname()[1]
    settings = tmp_path / "prometheus.yml"
    target = f"{{job_name: itself, static_configs: [{{targets: ['127.0.0.1:{port}']}}]}}"
    settings.write_text(f"global: {{scrape_interval: 1s}}\nscrape_configs: [{target}]\n")
    argv = [program, f"--config.file={settings}", f"--storage.tsdb.path={tmp_path / 'tsdb'}"]
    with (tmp_path / "prometheus.log").open("wb") as log:
        child = subprocess.Popen([*argv, f"--web.listen-address=127.0.0.1:{port}"], stderr=log, stdout=log)
    try:
        wait_for(lambda: _scraped(port), 30, "a Prometheus that has seen itself")
        yield port
    finally:
        child.terminate()
        child.wait(20)


def _scraped(port: int) -> list[str]:
    try:
        with urllib.request.urlopen(f"http://127.0.0.1:{port}/api/v1/query?query=up", timeout=5) as response:
            return [found for found in [response.read().decode()] if '"1"]' in found]
    except OSError:
        return []


@pytest.mark.thirdparty
def test_third_party_extensions_work_as_steps_and_probes(trial, scenario, prometheus):
    value = "tolerance: {type: jsonpath, path: '$.data.result[0].value[1]', expect: ['%s']}"
    provider = "provider: {type: python, module: chaosprometheus.probes, func: query, arguments: {query: up}}"
    live = trial(
        scenario(
            f"chaostoolkit: {{configuration: {{prometheus_base_url: 'http://127.0.0.1:{prometheus}'}}}}\n"
            "timeline:\n"
            f"  - {{at: 1s, name: idle, activity: {{provider: {IDLE}}}}}\n"
            "  - {at: end of idle, for: 1s, partition: halves, name: split}\n"
            "expect:\n"
            f"  - {{name: runs, always: [{{probe: {{name: up, {value % 1}, {provider}}}}}]}}\n"
            f"  - {{name: twice, always: [{{probe: {{name: up, {value % 2}, {provider}}}}}]}}\n"
        ),
        "--json",
        EXEC,
    )
    ended = live.end()
    assert ended.code == 1, str(ended)
    found = {e["name"]: e["verdict"] for e in ended.verdict["expectations"]}
    assert found == {"runs": "held", "twice": "violated"}
    idle, split = ended.verdict["faults"]
    assert (idle["effective"], split["effective"]) == (True, True)
    over = next(e["t"] for e in live.events("activity"))
    started = next(e["at"] for e in live.events("model") if e["state"])
    assert started >= over, "the split did not wait for the end of the activity"


def test_hanging_activity_is_inconclusive_and_other_steps_stay_on_schedule(trial, scenario, tmp_path):
    mark = tmp_path / "undone"
    live = trial(
        scenario(
            f"chaostoolkit: {{rollbacks: [{undo(mark)}]}}\n"
            "timeline:\n"
            f"  - {{at: 1s, name: stuck, activity: {HANGS}}}\n"
            "  - {at: 2s, for: 2s, partition: halves, name: split}\n"
            "  - {at: end of stuck + 100ms, for: 1s, partition: halves, name: later}\n"
            "expect:\n  - {after: split, within: 15s, that: connected}\n"
            f"  - {{name: slow, always: [{{probe: {{name: slow, tolerance: 0, {SLOW}}}}}]}}\n"
        ),
        "--json",
        EXEC,
    )
    ended = live.end()
    assert ended.code == 3, str(ended)
    assert "it timed out after 4 s and was killed" in " ".join(ended.verdict["reasons"])
    stuck, split, later = ended.verdict["faults"]
    assert stuck["effective"] is None
    assert (split["effective"], split["healed"], later["effective"]) == (True, True, True)
    (interval,) = split["intervals"]
    assert interval["started_s"] == pytest.approx(2, abs=0.5)
    assert interval["ended_s"] == pytest.approx(4, abs=0.5)
    assert later["intervals"][0]["started_s"] > 5
    assert {e["name"]: e["verdict"] for e in ended.verdict["expectations"]}["slow"] == "held"
    probes = live.events("probe")
    assert len(probes) > 3
    assert all(b["from"] >= a["t"] for a, b in pairwise(probes)), "it was asked twice at once"
    assert mark.exists()


def test_a_probe_that_raises_is_unknown_with_its_reason(run, scenario):
    provider = "provider: {type: python, module: json, func: loads, arguments: {s: nonsense}}"
    ended = run(
        scenario(
            "timeline:\n  - {at: 1s, for: 1s, partition: halves, name: split}\n"
            f"expect:\n  - {{always: [{{probe: {{name: odd, tolerance: true, {provider}}}}}]}}\n"
        ),
        EXEC,
    )
    assert ended.code == 3, str(ended)
    (expected,) = ended.verdict["expectations"]
    assert expected["verdict"] == "unknown"
    assert "JSONDecodeError" in expected["reason"]


@pytest.mark.core
def test_probe_that_stops_responding_makes_the_run_inconclusive(run, scenario, tmp_path):
    bad = tmp_path / "bad"
    provider = f"{{type: process, path: sh, arguments: ['-c', 'test ! -e {bad} || sleep 8']}}"
    ended = run(
        scenario(
            "timeline:\n  - {at: 1s, for: 1s, partition: halves, name: split}\n"
            "  - {at: end of split + 1500ms, name: breaks, "
            f"activity: {{provider: {{type: process, path: touch, arguments: ['{bad}']}}}}}}\n"
            "expect:\n  - {after: split, within: 2s, hold: 4s, "
            f"that: [connected, {{probe: {{name: gateway, tolerance: 0, provider: {provider}}}}}]}}\n"
        ),
        EXEC,
    )
    assert ended.code == 3, str(ended)
    assert "gateway did not respond for" in ended.verdict["expectations"][0]["reason"]


def test_probes_keep_running_while_the_final_heal_is_verified(run, scenario):
    """Verification takes several seconds, which are part of the ``always`` window."""
    ended = run(
        scenario(
            "timeline:\n  - {at: 1s, for: rest, link: {of: n1, delay: 50ms, loss: 5%}}\n"
            "  - {at: 1s, for: rest, starve: {of: n2, disk: 1MiB/s}}\n"
            "expect:\n"
            "  - {always: [{probe: {name: fine, tolerance: 0, provider: {type: process, path: 'true'}}}]}\n"
        ),
        EXEC,
    )
    (expected,) = ended.verdict["expectations"]
    assert expected["verdict"] == "held", str(ended)


@pytest.mark.root
def test_ctrl_c_heals_faults_immediately_then_runs_rollbacks_and_leaves_no_process_behind(
    trial, scenario, tmp_path
):
    mark = tmp_path / "undone"
    live = trial(
        scenario(
            f"chaostoolkit: {{rollbacks: [{undo(mark)}]}}\n"
            "timeline:\n"
            "  - {at: 500ms, for: 60s, partition: halves, name: split}\n"
            f"  - {{at: 500ms, name: stuck, activity: {HANGS.replace('4', '200', 1)}}}\n"
        ),
        "--json",
        EXEC,
    )
    live.wait_event("model", key="t0.5")
    live.at(1.5)
    footprint = Footprint(live)
    assert any(is_sleep(pid) for pid in footprint.processes), "the activity runs"
    live.process.send_signal(signal.SIGINT)
    ended = live.end(within_s=15)
    assert ended.code == 4, str(ended)
    (healed,) = [e for e in live.events("model") if e["key"].startswith("heal")]
    heal_t = live.events("heal")[0]["t"]
    assert healed["done"] - heal_t < 1, "the activity was waited for"
    stuck, undone = live.events("activity")
    assert (stuck["status"], undone["status"], undone["of"]) == ("unfinished", "succeeded", "rollback")
    assert undone["from"] > healed["done"]
    assert mark.exists()
    footprint.assert_gone(2)


@pytest.mark.core
def test_action_that_returns_false_is_unverified(run, scenario):
    declines = "{provider: {type: python, module: os.path, func: exists, arguments: {path: nowhere}}}"
    steps = f"timeline: [{{at: 500ms, activity: {declines}}}]\nexpect: [{{always: no_crash}}]\n"
    ended = run(scenario(steps), EXEC)
    assert ended.code == 3, str(ended)


def test_failed_rollback_exits_5_and_later_rollbacks_still_run(run, scenario, tmp_path):
    mark = tmp_path / "undone"
    fails = "{name: fails, provider: {type: python, module: json, func: loads, arguments: {s: nonsense}}}"
    ended = run(
        scenario(
            f"chaostoolkit: {{rollbacks: [{fails}, {undo(mark)}]}}\n"
            "timeline:\n  - {at: 500ms, for: 1s, partition: halves, name: split}\n"
        ),
        EXEC,
    )
    assert ended.code == 5, str(ended)
    assert mark.exists(), "the next one is run all the same"


def test_service_started_by_a_rollback_outlives_the_run(run, scenario, tmp_path):
    note = tmp_path / "pid"
    arguments = f"['-c', 'sleep 987 >/dev/null 2>&1 & echo $! >{note}']"
    starts = f"{{name: starts, provider: {{type: process, path: sh, arguments: {arguments}}}}}"
    ended = run(
        scenario(
            f"chaostoolkit: {{rollbacks: [{starts}]}}\n"
            "timeline:\n  - {at: 500ms, for: 1s, partition: halves, name: split}\n"
            "expect: [{before: faults, that: up}]\n"
        ),
        EXEC,
    )
    assert ended.code == 0, str(ended)
    pid = int(note.read_text())
    assert command(pid).endswith("sleep\x00987\x00")
    assert os.getpriority(os.PRIO_PROCESS, pid) == os.getpriority(os.PRIO_PROCESS, 0)
    os.kill(pid, signal.SIGKILL)


def test_unrunnable_activity_is_reported_with_its_line_before_startup(trial, scenario):
    live = trial(
        scenario(
            "chaostoolkit:\n  controls:\n    - {name: c, provider: {type: python, module: json}}\n"
            "timeline:\n"
            "  - at: 1s\n"
            "    activity: {provider: {type: python, module: json, func: no_such}}\n"
            "  - {at: 1s, activity: {provider: {type: python, module: not.there, func: f}}}\n"
            "  - {at: 1s, activity: {provider: {type: python, module: json, func: loads}}}\n"
        ),
        EXEC,
    )
    ended = live.end()
    assert ended.code == 2, str(ended)
    lines = [line for line in ended.err.splitlines() if "short.yaml" in line]
    assert [line.partition("short.yaml:")[2][:2] for line in lines] == ["12", "13", "14"]
    assert "no_such" in lines[0]
    assert "No module named 'not'" in lines[1]
    assert "required argument 's' is missing" in lines[2]
    assert "starting" not in ended.err


def test_ctrl_c_during_activity_validation_exits_promptly_and_starts_nothing(trial, scenario, tmp_path):
    (tmp_path / "slow.py").write_text(
        f"import pathlib, time\npathlib.Path({str(tmp_path / 'begun')!r}).touch()\ntime.sleep(25)\n"
    )
    provider = "provider: {type: python, module: slow, func: f}"
    live = trial(
        scenario(
            "timeline:\n"
            f"  - {{at: 1s, activity: {{{provider}}}}}\n  - {{at: 2s, activity: {{{provider}}}}}\n"
            "  - {at: 500ms, for: 1s, partition: halves, name: split}\n"
        ),
        "--json",
        EXEC,
    )
    wait_for(lambda: [1] if (tmp_path / "begun").exists() else [], 20, "the import")
    live.process.send_signal(signal.SIGINT)
    ended = live.end(within_s=5)
    assert ended.code == 4, str(ended)
    assert "Ctrl-C" in " ".join(ended.verdict["reasons"])
    assert [e["event"] for e in live.events()] == ["run", "heal", "healed", "end"]


def test_inline_secret_is_not_written_to_the_run_directory(trial, scenario):
    provider = "provider: {type: process, path: echo, arguments: ['${pin}']}"
    first = trial(
        scenario(
            "chaostoolkit: {secrets: {door: {pin: sesame-90210}}}\n"
            f"timeline:\n  - {{at: 500ms, name: opens, activity: {{{provider}}}}}\n"
            "expect: [{before: faults, that: up}]\n"
        ),
        "--json",
        EXEC,
    )
    ended = first.end()
    assert ended.code == 0, str(ended)
    files = [f for f in first.directory.rglob("*") if f.is_file() and "data" not in f.parts]
    assert {"scenario.yaml", "chaostoolkit-journal.json", "activities.log"} <= {f.name for f in files}
    assert [f.name for f in files if "sesame" in f.read_text(errors="replace")] == []
    ended = trial(first.directory, EXEC, command="replay").end()
    assert ended.code == 2, str(ended)
    assert "SEATRIAL_SECRET_CHAOSTOOLKIT_SECRETS_DOOR_PIN" in ended.err


def test_missing_chaoslib_is_reported_at_the_first_activity(trial, scenario, tmp_path, monkeypatch):
    (tmp_path / "chaoslib.py").write_text("raise ModuleNotFoundError('not there', name='chaoslib')")
    monkeypatch.setenv("PYTHONPATH", str(tmp_path))
    provider = "provider: {type: process, path: 'true'}"
    ended = trial(scenario(f"timeline:\n  - {{at: 1s, activity: {{{provider}}}}}\n"), EXEC).end()
    assert ended.code == 2, str(ended)
    message = "short.yaml:8:14: Chaos Toolkit's library is not installed: pip install chaostoolkit-lib"
    assert message in ended.err


def programs(pid: int) -> list[int]:
    """The program that runs activities, and its guards."""
    return [p for p in descendants(pid) if "runner.chaostoolkit.activities" in command(p)]


def command(pid: int) -> str:
    """Return a process's arguments."""
    try:
        return Path(f"/proc/{pid}/cmdline").read_text()
    except OSError:
        return ""


def is_sleep(pid: int) -> bool:
    """Whether this is an activity that hangs."""
    return command(pid).endswith("sleep\x00300\x00")


@pytest.mark.parametrize("victim", ["program", "runner"])
def test_killing_the_worker_or_runner_leaves_no_activity_process(trial, scenario, tmp_path, victim):
    mark = tmp_path / "undone"
    live = trial(
        scenario(
            f"chaostoolkit: {{rollbacks: [{undo(mark)}]}}\n"
            "timeline:\n"
            "  - {at: 500ms, for: 3s, partition: halves, name: split}\n"
            f"  - {{at: 500ms, name: stuck, activity: {HANGS.replace('4', '200', 1)}}}\n"
            "  - {at: end of stuck + 100ms, for: 1s, partition: halves, name: later}\n"
            "expect:\n  - {after: faults, within: 15s, that: connected}\n"
        ),
        "--json",
        EXEC,
    )
    live.wait_event("model", key="t0.5")
    found = wait_for(lambda: [p for p in descendants(live.process.pid) if is_sleep(p)], 10, "the activity")
    born = started_at(found[0])
    os.kill(programs(live.process.pid)[0] if victim == "program" else live.process.pid, signal.SIGKILL)
    wait_for(lambda: [1] if started_at(found[0]) != born else [], 5, "its end")
    if victim == "runner":
        live.process.communicate(timeout=20)
        return
    ended = live.end()
    assert ended.code == 3, str(ended)
    assert "the activity worker process was killed by SIGKILL" in " ".join(ended.verdict["reasons"])
    assert [f["effective"] for f in ended.verdict["faults"]] == [True, None, True]
    assert mark.exists(), "rollbacks are run by another one"


def test_modules_and_scripts_next_to_the_scenario_run_and_can_reach_nodes(trial, tmp_path):
    project, networks = tmp_path / "project", tmp_path / "networks"
    project.mkdir()
    networks.mkdir()
    (networks / "network.yaml").write_text("driver: local\nnodes: {count: 3, use: devnet, layer: 500ms}\n")
    (project / "myext.py").write_text("def where():\n    return __file__\n")
    address = project / "address.sh"
    address.write_text("#!/bin/sh\nexec seatrial exec n2 -- hostname -I\n")
    address.chmod(0o755)
    (project / "s.yaml").write_text(
        "seatrial: 1\nnetwork: ../networks/network.yaml\n"
        "chaostoolkit: {rollbacks: [{name: last, provider: {type: process, path: ./address.sh}}]}\n"
        "timeline:\n"
        "  - {at: 1s, name: own, activity: {provider: {type: python, module: myext, func: where}}}\n"
        "  - {at: 1s, name: inside, activity: {provider: {type: process, path: ./address.sh}}}\n"
        "expect: [{before: faults, that: up}]\n"
    )
    first = trial(project / "s.yaml", "--json", EXEC)
    ended = first.end()
    assert ended.code == 0, str(ended)
    again = trial(first.directory, "--json", EXEC, command="replay")
    assert (ended := again.end()).code == 0, str(ended)
    for one in (first, again):
        outputs = {e["name"]: e["output"] for e in one.events("activity")}
        assert outputs["own"] == str(project / "myext.py")
        nodes = {n["name"]: n["address"] for n in one.events("run")[-1]["nodes"]}
        assert outputs["inside"]["stdout"].split() == [nodes["n2"]]
        assert outputs["last"]["stdout"] == outputs["inside"]["stdout"]
