"""The stock ``chaos`` command with Seatrial as its extension, on a live network, observed externally."""

from __future__ import annotations

import json
import os
import signal
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest
import yaml

from tests.system.conftest import ROOT, CommandResult, Footprint, Trial, seatrial, wait_for

pytestmark = [pytest.mark.system, pytest.mark.lab]

CONTROL = {"type": "python", "module": "runner.chaostoolkit.controls"}
STATE = Path("/run/seatrial")
CHAOS = Path(sys.executable).with_name("chaos")
SPLIT = """
timeline:
  - {at: 500ms, for: 3s, partition: {sides: {left: [n1, n2], right: rest}}, name: split}
  - {at: split + 30ms, for: 2s, pause: split.left, name: nap}
expect:
  - {before: faults, hold: 1s, that: [connected, {agree: head}]}
  - {during: split, within: 500ms, that: matches_model}
  - {after: split, within: 4s, hold: 1s, that: [connected, {progress: height}]}
"""


class Experiment(Trial):
    """A running ``chaos`` command. Its network's run can be inspected like any other."""

    def __init__(self, folder: Path, file: str, *arguments: str) -> None:
        self.folder = folder
        process = subprocess.Popen(
            [CHAOS, "run", file, *arguments],
            cwd=folder,
            text=True,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            stdin=subprocess.DEVNULL,
            process_group=0,
        )
        super().__init__(process, folder / "runs")

    @property
    def journal(self) -> dict[str, Any]:
        """The toolkit's journal."""
        return json.loads((self.folder / "journal.json").read_text())

    def end(self, within_s: float = 60) -> CommandResult:
        """Wait for the command to exit. It writes all output to one stream."""
        out, _ = self.process.communicate(timeout=within_s)
        return CommandResult(self.process.returncode, out, "")


@pytest.fixture
def chaos(tmp_path: Path) -> Iterator[Callable[..., Experiment]]:
    """Run an experiment: the text of a scenario that is exported first, or a document."""
    started: list[Experiment] = []

    def run(what: Path | dict[str, Any], *arguments: str) -> Experiment:
        file = tmp_path / "experiment.json"
        if isinstance(what, Path):
            done = seatrial("export", str(what), "-o", str(file))
            assert done.code == 0, str(done)
        else:
            file.write_text(json.dumps(what))
        started.append(Experiment(tmp_path, file.name, *arguments))
        return started[-1]

    yield run
    for one in started:
        if one.process.poll() is None:
            one.process.kill()
            one.process.wait()


def outputs(runs: list[dict[str, Any]]) -> dict[str, Any]:
    """Return each activity's output."""
    return {run["activity"]["name"]: run["output"] for run in runs}


def test_exported_scenario_partitions_and_heals_a_live_network(chaos, scenario):
    live = chaos(scenario(SPLIT))
    ended = live.end()
    assert ended.code == 0, str(ended)
    journal = live.journal
    assert (journal["status"], journal["deviated"]) == ("completed", False)
    before = outputs(journal["steady_states"]["before"]["probes"])
    after = outputs(journal["steady_states"]["after"]["probes"])
    assert before["after split"]["verdict"] == "not due"
    assert before["before faults"]["verdict"] == "held"
    assert {o["verdict"] for o in after.values()} == {"held"}, after
    did = outputs(journal["run"])
    assert did["split"]["sides"] == {"left": ["n1", "n2"], "right": ["n3", "n4"]}
    assert did["nap"]["targets"] == ["n1", "n2"]
    assert did["nap"]["starts_s"] == pytest.approx(0.53, abs=1e-3)
    delays = [did[name]["in_force_s"] - did[name]["starts_s"] for name in ("split", "nap")]
    assert max(delays) < 0.1, "the toolkit does one after the other, and both begin at their moments"
    reached = [e["reach"]["cut"] for e in live.events("sample") if e.get("reach")]
    assert any(reached), "the monitor observed the partition"
    assert not reached[-1], "and that it is gone"
    [extension] = [e for e in journal["experiment"]["extensions"] if e["name"] == "seatrial"]
    assert (extension["verdict"], extension["run"]) == ("held", str(live.directory))


def test_dry_run_injects_no_faults(chaos, scenario):
    live = chaos(scenario(SPLIT), "--dry", "actions")
    ended = live.end()
    assert ended.code == 0, str(ended)
    after = outputs(live.journal["steady_states"]["after"]["probes"])
    assert {name: result["verdict"] for name, result in after.items()} == {
        "before faults": "held",
        "during split": "not due",
        "after split": "not due",
        "every fault took effect and is gone": "not due",
    }
    assert live.events("step") == []


BUG = "{count: 4, use: devnet, layer: 500ms, bugs: [hangs-after-heal]}"
HANGS = (
    "timeline:\n  - {at: 500ms, for: 7s, partition: halves, name: split}\n"
    "expect:\n  - {before: faults, that: connected}\n"
    "  - {after: split, within: 3s, that: [connected, {progress: height}]}\n"
)


def test_violated_expectation_fails_the_experiment_even_if_the_hypothesis_strategy_is_during_method_only(
    chaos, scenario
):
    """Chaos Toolkit does not wait for expectations that are not yet due, and would report success."""
    live = chaos(scenario(HANGS, network=BUG), "--hypothesis-strategy", "during-method-only")
    ended = live.end()
    assert ended.code == 1, str(ended)
    assert live.journal["deviated"] is True
    [extension] = [e for e in live.journal["experiment"]["extensions"] if e["name"] == "seatrial"]
    assert extension["verdict"] == "violated"
    steady = {one["probes"][0]["output"]["verdict"] for one in live.journal["steady_states"]["during"]}
    assert steady == {"held"}, "the steady state is not asked for while there is a fault"


def test_known_bug_marks_the_experiment_as_deviated_and_the_probe_output_gives_the_reason(chaos, scenario):
    live = chaos(scenario(HANGS, network=BUG))
    ended = live.end()
    assert ended.code == 1, str(ended)
    assert live.journal["deviated"] is True
    last = live.journal["steady_states"]["after"]["probes"][-1]
    assert last["activity"]["name"] == "after split"
    assert last["output"]["verdict"] == "violated", last["output"]
    assert "does not respond" in last["output"]["reason"], last["output"]


LONG = "timeline:\n  - {at: 300ms, for: 60s, partition: halves, name: split}\nexpect:\n"
LONG += "  - {after: split, within: 3s, that: connected}\n"


@pytest.mark.root
@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM, signal.SIGKILL], ids=lambda n: n.name)
def test_signal_to_the_chaos_command_leaves_nothing_behind(chaos, scenario, number):
    live = chaos(scenario(LONG, name=f"ended-by-{number.name.lower()}"))
    live.wait_event("model", key="t0.3")
    footprint = Footprint(live)
    assert len(footprint.processes) > 6
    sent = time.monotonic()
    os.killpg(live.process.pid, number)
    ended = live.end(30)
    if number != signal.SIGKILL:
        assert live.journal["status"] == "interrupted", str(ended)
        assert live.journal["run"][0]["output"]["trial"] == "split"
    footprint.assert_gone(6.0)
    assert time.monotonic() - sent < 10, "it waits for the end of the fault"
    assert not list(STATE.glob(f"*{live.directory.name}*"))
    end = live.events("end")[-1]
    message = "Chaos Toolkit has ended" if number == signal.SIGKILL else "the experiment was interrupted"
    assert (end["why"], end["detail"]) == ("interrupt", message)
    assert end["kept"] is (number != signal.SIGKILL), "Ctrl-C is the toolkit's: its rollbacks have a network"


def test_abort_fails_the_waiting_action_with_the_abort_reason(chaos, scenario):
    rest = "abort:\n  - {when: components >= 2}\n" + SPLIT.replace("split + 30ms", "40s")
    live = chaos(scenario(rest))
    ended = live.end()
    assert ended.code == 1, str(ended)
    nap = live.journal["run"][1]
    assert nap["status"] == "failed"
    assert "the run was over before 'nap' began: abort condition held" in nap["exception"][-1]
    [result] = outputs(live.journal["steady_states"]["after"]["probes"]).values()
    assert result["verdict"] == "unknown"
    assert "abort condition held" in result["reason"]
    assert live.events("model")[-1]["state"] == {}, "it is healed, and what was to come does not"


@pytest.mark.root
def test_sigterm_interrupts_the_experiment_while_an_action_waits(chaos, scenario):
    """Chaos Toolkit would treat the signal as a failed action and continue."""
    live = chaos(scenario(LONG.replace("300ms", "40s")))
    live.wait_event("steady")
    footprint = Footprint(live)
    time.sleep(0.3)
    live.process.terminate()
    ended = live.end(15)
    assert live.journal["status"] == "interrupted", str(ended)
    footprint.assert_gone(1.0)


def test_ctrl_c_interrupts_the_experiment_during_network_startup(chaos, scenario):
    live = chaos(scenario(LONG))
    wait_for(lambda: [*(live.folder / "runs").glob("*/journal.jsonl")], 20, "the run")
    live.process.send_signal(signal.SIGINT)
    ended = live.end(30)
    assert live.journal["status"] == "interrupted", str(ended)
    end = live.events("end")[-1]
    assert (end["why"], end["detail"]) == ("interrupt", "the experiment was interrupted")


def action(called: str, func: str, **arguments: Any) -> dict[str, Any]:
    provider = {"type": "python", "module": "runner.chaostoolkit.actions", "func": func}
    return {"type": "action", "name": called, "provider": {**provider, "arguments": arguments}}


@pytest.mark.parametrize("path", ["true", "false"])
def test_chaos_toolkit_control_starts_a_network_and_judges_the_actions_of_the_experiment(
    chaos, scenario, path
):
    """Steps start when their actions are called, and are recorded in the run directory as usual."""
    expect = {"type": "python", "module": "runner.chaostoolkit.probes", "func": "expect"}
    expect["arguments"] = {"after": "faults", "within": "4s", "that": "connected"}
    tolerance = {"type": "regex", "target": "verdict", "pattern": "^(held|not due)$"}
    probe = {"type": "probe", "name": "recovers", "tolerance": tolerance, "provider": expect}
    cut = action("cut", "partition", name="split", shape="halves", for_="1s")
    other = {"type": "action", "name": "other", "provider": {"type": "process", "path": path}}
    control = {**CONTROL, "arguments": {"scenario": str(scenario("expect: []\n"))}}
    live = chaos(
        {
            "title": "natural",
            "description": "no moments",
            "controls": [{"name": "seatrial", "provider": control}],
            "steady-state-hypothesis": {"title": "it recovers", "probes": [probe]},
            "method": [other, cut],
        }
    )
    ended = live.end()
    verdict = json.loads((live.directory / "verdict.json").read_text())
    [found] = verdict["expectations"]
    assert (found["name"], found["verdict"]) == ("after faults", "held")
    assert [f["name"] for f in verdict["faults"]] == ["split"]
    assert live.judge().code == verdict["exit_code"], "also when it is judged again"
    if path == "true":
        assert (ended.code, verdict["verdict"]) == (0, "held"), str(ended)
    else:
        assert (ended.code, verdict["verdict"]) == (1, "inconclusive"), str(ended)
        assert live.journal["status"] == "failed"
        assert "the activity 'other' failed: it ended with status 1" in verdict["reasons"][0]


@pytest.fixture
def up(trial: Callable[..., Trial], scenario: Callable[..., Path]) -> Trial:
    """A network that runs already."""
    live = trial(scenario("expect:\n  - {before: faults, hold: 1s, that: connected}\n"), command="up")
    live.wait_event("kept")
    return live


@pytest.fixture
def documented(up: Trial) -> dict[str, Any]:
    """The experiment of the documentation, with a short split."""
    document = yaml.safe_load((ROOT / "docs/examples/experiment.yaml").read_text())
    document["method"][0]["provider"]["arguments"]["for_"] = "2s"
    return document | {"configuration": {"seatrial_run": str(up.directory)}}


def test_repeated_experiment_is_judged_only_on_its_own_faults(chaos, up, documented):
    began = []
    for _ in range(2):
        live = chaos(documented)
        ended = live.end()
        assert (ended.code, live.journal["deviated"]) == (0, False), str(ended)
        results = [outputs(live.journal["steady_states"][when]["probes"]) for when in ("before", "after")]
        verdicts = [[result["verdict"] for result in one.values()] for one in results]
        assert verdicts == [["held", "not due", "not due"], ["held"] * 3]
        assert results[1]["the split took effect and is gone"]["faults"] == {"split": "proved"}
        began.append(live.journal["run"][0]["output"]["starts_s"])
        assert live.journal["duration"] < 15, "it does not wait out the 15 s in which it may recover"
    assert began[1] > began[0] + 2
    assert len(up.events("anew")) == 2


def test_invalid_experiment_is_rejected_before_any_fault_is_injected(chaos, up, documented):
    documented["steady-state-hypothesis"]["probes"][1]["provider"]["arguments"]["that"] = "conected"
    documented["method"][0]["provider"]["arguments"]["shape"] = "half"
    ended = chaos(documented).end()
    assert ended.code == 1, str(ended)
    assert "one mesh again: " in ended.out
    assert "connected" in ended.out
    assert "split: " in ended.out
    assert up.events("step") == []


def test_experiment_fails_if_its_fault_cannot_be_injected(chaos, up, documented):
    """An active fault already uses the step name, which validation cannot detect in advance."""
    done = seatrial("inject", "pause=n1", "for=50s", "name=split", "--run", str(up.directory))
    assert done.code == 0, str(done)
    live = chaos(documented)
    ended = live.end()
    assert ended.code == 1, str(ended)
    after = outputs(live.journal["steady_states"]["after"]["probes"])
    assert after
    for result in after.values():
        assert result["verdict"] == "unknown"
        assert "the action 'split' failed: a step named 'split' already exists" in result["reason"]


def test_steps_with_the_same_start_time_start_together_even_if_chaos_toolkit_calls_one_action_late(chaos, up):
    """Both steps have the same start time, but Chaos Toolkit calls the second action late."""
    method = [
        action("cut", "partition", name="split", shape="halves", for_="1s", at="500ms"),
        action("nap", "pause", name="nap", of="split.a", for_="500ms", at="500ms")
        | {"pauses": {"before": 1}},
    ]
    live = chaos(
        {
            "title": "ahead",
            "description": "two at once",
            "configuration": {"seatrial_run": str(up.directory)},
            "controls": [{"name": "seatrial", "provider": CONTROL}],
            "method": method,
        }
    )
    ended = live.end()
    did = {run["activity"]["name"]: run["output"] for run in live.journal["run"]}
    assert did["nap"]["starts_s"] == did["cut"]["starts_s"], str(ended)
    assert did["nap"]["in_force_s"] < did["nap"]["starts_s"] + 0.1


def by_hand(up: Trial, *method: dict[str, Any]) -> dict[str, Any]:
    """An experiment without a control on a network that runs."""
    steady = {"before": "faults", "hold": "1s", "that": "connected"}
    recovers = {"after": "split", "within": "4s", "hold": "1s", "that": ["connected", {"progress": "height"}]}
    probe = {"type": "python", "module": "runner.chaostoolkit.probes", "func": "expect"}
    tolerance = {"type": "regex", "target": "verdict", "pattern": "^(held|not due)$"}
    probes = [
        {"type": "probe", "name": n, "tolerance": tolerance, "provider": {**probe, "arguments": a}}
        for n, a in (("steady", steady), ("recovers", recovers))
    ]
    return {
        "title": "by hand",
        "description": "on a network that runs",
        "configuration": {"seatrial_run": str(up.directory)},
        "steady-state-hypothesis": {"title": "it is well", "probes": probes},
        "method": list(method),
    }


@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM, signal.SIGKILL], ids=lambda n: n.name)
def test_signal_cancels_only_the_faults_of_the_interrupted_experiment(chaos, up, number):
    """The experiment's active fault and scheduled steps end. Faults from other clients stay active."""
    done = seatrial("inject", "pause=n1", "for=50s", "name=other", "--run", str(up.directory))
    assert done.code == 0, str(done)
    method = [
        action("cut", "partition", name="split", shape="halves", for_="60s", at="500ms"),
        action("later", "kill", name="later", of="n2", for_="1s", at="4s") | {"background": True},
        action("waits", "wait", at="50s"),
    ]
    document = by_hand(up, *method) | {"controls": [{"name": "seatrial", "provider": CONTROL}]}
    del document["steady-state-hypothesis"]
    live = chaos(document)
    wait_for(lambda: [e for e in up.events("model") if "cuts" in e["state"]], 20, "the split")
    [later] = [e["start"] for e in up.events("step") if e["trial"] == "later"]
    live.process.send_signal(number)
    sent = time.monotonic()
    live.end(10)
    wait_for(lambda: [0] if "cuts" not in up.status()["state"] else [], 2, "the heal")
    assert time.monotonic() - sent < 3
    wait_for(lambda: [e for e in up.events("sample") if e["t"] > later + 1], 10, "the time after 'later'")
    assert not up.events("down"), "it would have been killed by now"
    assert list(up.status()["state"]) == ["status"], "n1 is paused"


def test_step_that_matches_no_node_fails_without_blocking_later_experiments(chaos, up):
    never = action("never", "kill", name="never", where="height >= 100000", for_="1s")
    for _ in range(2):  # its name is free again
        live = chaos(by_hand(up, never))
        ended = live.end(20)
        assert "no node matches" in live.journal["run"][0]["exception"][-1], str(ended)
        assert ended.code == 1
    live = chaos(by_hand(up, action("cut", "partition", name="split", shape="halves", for_="1s")))
    assert live.end(30).code == 0


@pytest.mark.parametrize(
    ("wrong", "why"),
    [
        (action("nobody", "kill", of="n9", for_="1s"), "the action 'kill' failed: there is no node"),
        (
            action("in vain", "wait", when="height < 0", within="200ms"),
            "the action 'wait' failed: condition not met within",
        ),
    ],
    ids=["a fault", "waiting"],
)
def test_failed_action_makes_all_later_probes_unknown(chaos, up, wrong, why):
    """This applies even if other actions succeeded, because the steady state was not fully tested."""
    live = chaos(by_hand(up, action("cut", "partition", name="split", shape="halves", for_="1s"), wrong))
    ended = live.end()
    assert ended.code == 1, str(ended)
    result = outputs(live.journal["steady_states"]["after"]["probes"]).values()
    assert result
    assert all(one["verdict"] == "unknown" and why in one["reason"] for one in result), result


@pytest.mark.parametrize("controls", [[], [{"name": "seatrial", "provider": CONTROL}]], ids=["alone", "told"])
def test_probes_are_unknown_if_no_fault_was_injected(chaos, up, controls):
    idle = {"type": "action", "name": "idle", "provider": {"type": "process", "path": "true"}}
    document = by_hand(up, idle) | {"controls": controls}
    del document["steady-state-hypothesis"]["probes"][1]  # about a split: refused beforehand, where it can be
    live = chaos(document)
    ended = live.end()
    assert ended.code == 1, str(ended)
    result = outputs(live.journal["steady_states"]["after"]["probes"]).values()
    assert result
    assert all(one["verdict"] == "unknown" and "nothing was injected" in one["reason"] for one in result), (
        result
    )


def test_handwritten_experiment_runs_on_an_existing_network(chaos, up):
    """Without a control, steps start when their actions are called."""
    crash = {"name": "crash", "of": "split.a", "pick": 1, "for_": "1s", "at": "end of split + 500ms"}
    live = chaos(
        by_hand(
            up,
            action("cut", "partition", name="split", shape="halves", for_="60s"),
            action("crash", "kill", **crash) | {"background": True},
            action("enough", "heal") | {"pauses": {"before": 1}},
            action("back", "wait", at="end of crash + 200ms"),
            action("going on", "wait", when={"progress": "height"}, within="9s"),
        )
    )
    ended = live.end()
    did = {run["activity"]["name"]: run for run in live.journal["run"]}
    assert did["enough"]["output"] == {"healed": ["split"]}
    assert did["crash"]["output"]["targets"][0] in did["cut"]["output"]["sides"]["a"]
    crash = [e for e in up.events("step") if e["step"] == "crash"][-1]
    [zero] = up.events("steady")
    assert did["back"]["output"]["now_s"] == pytest.approx(crash["end"] - zero["zero"] + 0.2, abs=0.3)
    assert did["going on"]["status"] == "succeeded"
    assert live.journal["deviated"] is False, str(ended)
    after = outputs(live.journal["steady_states"]["after"]["probes"])
    assert after["recovers"]["verdict"] == "held"
    assert up.process.poll() is None, "it was there before, and stays"
