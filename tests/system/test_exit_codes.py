"""A run that cannot proceed gives the right exit code and one clear message, never a traceback."""

from __future__ import annotations

import pytest

from tests.system.conftest import seatrial

pytestmark = [pytest.mark.system, pytest.mark.lab]

KILL = "timeline:\n  - {at: 500ms, for: 500ms, kill: s1, name: crash}\n"
PROGRAM = "{names: s, count: 3, run: [%s]%s}"


def program(arguments: str, more: str = "") -> str:
    return PROGRAM % (arguments, more)


BAD = {
    "no such file": None,
    "not YAML": "seatrial: [1\n",
    "an unknown fault": "timeline:\n  - {at: 1s, for: 1s, explode: n1}\n",
    "an unknown node": "timeline:\n  - {at: 1s, for: 1s, kill: n9}\n",
    "a refused plan": "timeline:\n  - {at: 1s, for: 1s, kill: {pick: 3}}\n",
}


@pytest.mark.parametrize("what", BAD)
def test_invalid_input_exits_2_without_starting_anything(scenario, tmp_path, what):
    path = tmp_path / "none.yaml" if BAD[what] is None else scenario(BAD[what])
    ended = seatrial("run", str(path), "--out", str(tmp_path / "runs"))
    assert ended.code == 2, str(ended)
    assert not (tmp_path / "runs").exists()
    assert ended.err.strip()
    assert "Traceback" not in ended.err
    assert path.name in ended.err


@pytest.mark.parametrize(
    ("network", "cause", "fragments"),
    [
        (program("/nowhere/to-be-found"), "", ["s1", "/nowhere/to-be-found"]),
        (program("sh, -c, 'echo cannot find my keys; exit 3'", ", ready: {port: 99, within: 5s}"), "node_exited", ["s1", "my keys", ".log"]),
        (program("sh, -c, 'echo FATAL locked; echo usage; exit 3'", ", ready: {port: 99, within: 5s}"), "node_exited", ["ready: FATAL locked"]),
        (program("true"), "node_exited", ["s1 exited unexpectedly", "ended by itself before the steady state", ".log"]),
        (program("sleep, 60", ", ready: {port: 99, within: 1s}"), "node_not_ready", ["s1", "1s", "99", ".log"]),
        (program("sleep, 60", ", ready: {log: ready, within: 1s}"), "node_not_ready", ["s1", "ready", ".log"]),
        (program("python3, -m, http.server, '98'", ", ready: {port: 99, within: 8s}"), "node_not_ready", [" 98;", "ready.within"]),
    ],
    ids=["no program", "ends at once", "error before usage", "dead unasked", "never listens", "never logs", "other port"],
)  # fmt: skip
def test_network_that_fails_to_start_exits_4(trial, scenario, network, cause, fragments):
    live = trial(scenario(KILL + "expect: [{before: faults, that: up}]\n", network=network))
    ended = live.end(30)
    assert ended.code == 4, str(ended)
    assert "Traceback" not in ended.err
    text = ended.out + ended.err
    for fragment in fragments:
        assert fragment in text
    assert live.events("end")[0]["cause"] == cause
    assert live.events("healed")[0]["left"] == []
    assert (live.directory / "verdict.json").exists()


@pytest.mark.core
def test_unreached_steady_state_exits_3_without_injecting_faults(trial, scenario):
    rest = (
        KILL.replace("s1", "n1")
        + "expect:\n  - {before: faults, within: 2s, hold: 1s, that: height > 9999}\n"
    )
    live = trial(scenario(rest), "--json")
    ended = live.end(30)
    assert ended.code == 3, str(ended)
    assert "early_end" in ended.verdict["gaps"]
    assert "height" in ended.verdict["reasons"][0]
    assert live.events("steady") == live.events("step") == []


@pytest.mark.parametrize(
    ("that", "code", "verdict"), [("connected", 0, "held"), ("height > 9999", 1, "violated")], ids=["0", "1"]
)
def test_held_exits_0_and_violated_exits_1(run, scenario, that, code, verdict):
    rest = (
        KILL.replace("s1", "n1") + f"expect:\n  - {{after: crash, within: 3s, hold: 500ms, that: {that}}}\n"
    )
    ended = run(scenario(rest))
    assert ended.code == code, str(ended)
    assert ended.verdict["verdict"] == verdict
    assert ended.verdict["exit_code"] == code
    assert ended.verdict["reasons"]


def test_run_of_several_scenarios_exits_with_the_worst_result(scenario, tmp_path):
    short = KILL.replace("s1", "n1")
    good = scenario(short + "expect: [{before: faults, that: up}]\n", name="good")
    bad = scenario(short + "expect:\n  - {always: height > 9999}\n", name="bad")
    ended = seatrial("run", str(bad), str(good), "--out", str(tmp_path / "runs"), "--jobs", "2", "--json")
    assert ended.code == 1, str(ended)
    assert [v["verdict"] for v in ended.verdict] == ["violated", "held"]
