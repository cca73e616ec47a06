"""A gate resumes with changed waivers, and with no other change. The engine runs on simulated hosts."""

import json
import subprocess
from pathlib import Path
from textwrap import indent

import pytest

from runner.campaigns import scheduler
from runner.campaigns.gate import state
from runner.campaigns.gate.gate_file import read_gate
from runner.campaigns.gate.network_support import load_series
from runner.campaigns.trials.sources import Sources
from runner.campaigns.trials.trial_processes import ProcessExit
from runner.cli.main import main
from runner.engine.input_hashes import InputHashes
from runner.engine.live_run import LiveRun
from runner.engine.stop_signals import Stop
from runner.judge.judge import judge
from runner.networks.base import describe_nodes
from runner.plan.planner import make
from runner.records.run_directory import RunDirectory
from runner.scenario.checks.waivers import waivers_of
from tests.builders.simulated_engine import Clock, Driver, Hosts

NETWORK = """driver: local
nodes: {count: 3, run: [/bin/true], ports: {api: 80}}
observe: {http: /, facts: {height: height}}
recovery: 8s
"""
SCENARIO = "seatrial: 2\nname: {0}\ntimeline: [{{at: 1s, for: 2s, isolate: n3, name: {0}}}]\n"
GATE = "seatrial: 2\ngate: g\nscenarios: [{file: a.yaml}, {file: b.yaml}]\n"
HALT_IN_B = "waive: {check: progress, steps: b, reason: it rests}\n"


class Trials(scheduler.TrialProcesses):
    def __init__(self, user):
        super().__init__()
        self._user, self._ended = user, []

    def __len__(self):
        return len(self._ended)

    def wait(self, within_s=0):
        return [self._ended.pop(0)] if self._ended else []

    def begin(self, trial, series, *, out, words, run=""):
        user, scenario, clock = self._user, load_series(series).scenario, Clock()
        user.started.append(series.name)
        nodes, directory = describe_nodes(scenario.network), RunDirectory(out / run)
        hosts = Hosts(clock, [node.name for node in nodes])
        directory.logs.mkdir(parents=True)
        directory.write_scenario(scenario)
        InputHashes(scenario).record_start(directory)
        (directory.path / "report.html").touch()

        def listen(event):
            if event["event"] == "steady" and series.name in user.halts:
                hosts.halts_at = clock.t + 3

        user.monkeypatch.setattr("runner.engine.live_run.driver_of", lambda one, folder: Driver(one, hosts))
        with LiveRun(
            make(scenario, nodes, 7), directory, None, listen, Stop(), clock=clock, early="violated"
        ) as live:
            live.bring_up()
            live.write("programs", programs=[{"group": "nodes", "program": "/opt/node", "sha256": "0" * 64}])
            live.follow_timeline(None)
            live.finish(live.heal(), kept=False)
            verdict = judge(scenario, live.record)
        directory.write_verdict(verdict)
        user.meanwhile()
        self._ended.append(ProcessExit(trial, verdict.exit_code, verdict.to_text(), ""))


class User:
    """``halts`` has the scenarios in which the chain halts, and ``started`` the last command's trials."""

    def __init__(self, monkeypatch):
        self.monkeypatch, self.halts, self.meanwhile = monkeypatch, "", lambda: None

    def __call__(self, *arguments):
        self.started = []
        with pytest.raises(SystemExit) as ended:
            main(list(map(str, arguments)))
        return ended.value.code

    def start(self, waivers="", *options):
        Path("n.yaml").write_text(NETWORK + waivers)
        return self("gate", "g.yaml", "--network", "n.yaml", *options)

    def resume(self, waivers):
        Path("n.yaml").write_text(NETWORK + waivers)
        code = self("gate", self.folder)
        assert code == 2 or state.load(self.folder).decision.answer == self.data["answer"]
        return code, self.started

    @property
    def folder(self):
        return max(Path("runs").iterdir())

    @property
    def data(self):
        return json.loads((self.folder / "gate.json").read_text())

    @property
    def judged_again(self):
        return {one["trial"][0]: (one["was"], one["is"]) for one in self.data["judged_again"]}


@pytest.fixture
def user(tmp_path, monkeypatch):
    instance = User(monkeypatch)
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(scheduler, "TrialProcesses", lambda *_, **__: Trials(instance))
    for name, text in {"a": SCENARIO.format("a"), "b": SCENARIO.format("b"), "g": GATE}.items():
        Path(f"{name}.yaml").write_text(text)
    return instance


def test_a_waived_failure_runs_again_and_refuses_again_once_its_waiver_is_removed(user):
    subprocess.run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", "key"], check=True)
    user.halts = "b"
    assert user.start("", "--sign", "key") == 1
    originals = {file: file.read_bytes() for file in user.folder.glob("trials/*/*.*")}
    assert user.resume(HALT_IN_B) == (0, ["b"])
    assert user.judged_again == {"b": ("violated", "missing")}
    (change,) = user.data["waiver_changes"]
    assert [one["trial"] for one in change["after"]] == ["a 1", "b 1"]
    assert change["supersedes"]["answer"] == "do not launch"
    assert [one["waiver"]["check"] for one in change["added"]] == ["progress"]
    assert not (user.folder / "evidence.json.sig").exists()
    assert (user("verify", user.folder), user.resume("# a comment\n" + HALT_IN_B)) == (0, (0, []))
    assert user.resume("") == (1, [])
    assert originals == {file: file.read_bytes() for file in originals}


def test_a_failure_that_the_waiver_does_not_cover_still_refuses(user):
    user.halts = "a"
    assert user.start() == 1
    user.halts = ""
    assert user.resume(HALT_IN_B) == (1, [])
    assert user.resume("waive: {check: connected, reason: r}") == (1, [])
    (journal,) = user.folder.glob("trials/*-a/journal.jsonl")
    journal.write_text("".join(journal.read_text().splitlines(keepends=True)[:30]))
    (user.folder / "evidence.json").unlink()
    assert user.resume("waive: {check: up, reason: r}") == (1, [])


def test_held_trials_count_under_an_added_waiver_and_pool_with_later_ones(user):
    Path("g.yaml").write_text(GATE.replace("b.yaml", "a.yaml, name: c, times: 2"))
    user.meanwhile = lambda: len(user.started) == 2 and Path("n.yaml").write_text(NETWORK + waiver)
    waiver = "waive: {check: connected, reason: a relay}\n"
    assert (user.start(), user.started) == (0, ["a", "c", "c"])
    assert user.judged_again == dict.fromkeys("ac", ("held", "held"))
    assert [one["scenarios"] for one in user.data["waivers"]] == [["a", "c"]]


def test_a_launch_does_not_rest_on_a_waiver_that_was_removed_during_its_last_trial(user):
    user.halts = "b"
    user.meanwhile = lambda: "b" in user.started and Path("n.yaml").write_text(NETWORK)
    assert (user.start(HALT_IN_B), user.started) == (1, ["a", "b", "b"])
    assert user.judged_again == {"b": ("held", "missing")}


def test_a_trial_that_held_runs_again_without_its_waiver(user):
    assert user.start("waive: {check: connected, steps: b, reason: r}\n") == 0
    assert user.resume("") == (0, ["b"])


def test_a_waiver_that_extends_to_further_steps_keeps_a_shared_trial(user):
    Path("g.yaml").write_text(GATE.replace(".yaml", ".yaml, trial: t") + "candidate: true\n")
    sequel = "}, {for: 2s, isolate: {pick: any 1, but: b}, name: b-others}]"
    Path("b.yaml").write_text(SCENARIO.format("b").replace("}]", sequel))
    Path("n.yaml").write_text(NETWORK + HALT_IN_B)
    scenarios = read_gate(Path("g.yaml"), network=Path("n.yaml")).scenarios
    assert [one.steps for one in waivers_of(scenarios["a+b"])] == [("b", "b-others")]
    gate = Path("g.yaml").read_text()
    Path("g.yaml").write_text(gate.replace("t}]", "t, set: {network.waive.steps: a}}]"))
    assert [*read_gate(Path("g.yaml"), network=Path("n.yaml")).scenarios] == ["a", "b"]


def test_the_waivers_of_a_network_inside_a_scenario_may_change(user):
    Path("g.yaml").write_text(GATE.replace("{file: a.yaml}, ", ""))
    scenario = f"{SCENARIO.format('b')}network:\n{indent(NETWORK, '  ')}"
    user.halts = "b"
    for more, code in (("", 1), (HALT_IN_B, 2), (f"  {HALT_IN_B}", 0)):
        Path("b.yaml").write_text(scenario + more)
        assert user("gate", user.folder if more else "g.yaml") == code


def test_no_other_change_passes_with_a_waiver(user):
    user.halts = "a"
    assert user.start() == 1
    waiver = "waive: {check: progress, reason: r}\n"
    assert user.resume(waiver + "quorum: 1/2\n") == (2, [])
    Path("b.yaml").write_text(SCENARIO.format("b") + "# a comment\n")
    assert user.resume(waiver) == (2, [])
    assert not list(user.folder.glob("attempts/waivers*"))


@pytest.mark.parametrize(
    ("after", "is_changed"),
    [
        ("# text\nnodes:\n  run:\n  - 'x'\n  - 1.10\n  versions: {a: 1, b: 2}\naccept: []\nwaive: 1", False),
        ("nodes: {run: [x, 1.1], versions: {a: 1, b: 2}}", True),
        ("nodes: {run: [x, 1.10], versions: {b: 2, a: 1}}", True),
        ("nodes: {run: [x, 1.10], versions: {a: 1, b: 2}, waive: 1}", True),
        ("nodes: {run: [x, 1.10], versions: {a: 1, b: 2}}\nnodes: 1", True),
    ],
)
def test_a_network_file_is_hashed_by_what_it_says_besides_its_waivers(tmp_path, after, is_changed):
    file = tmp_path / "n.yaml"
    file.write_text("nodes: {run: [x, 1.10], versions: {a: 1, b: 2}}")
    sources = Sources([], networks=[str(file)])
    hashes, whole = sources.hashes(), Sources([str(file)]).hashes()
    assert sources.changed(whole) == []
    file.write_text(after)
    assert (bool(sources.changed(hashes)), sources.changed(whole)) == (is_changed, [str(file)])
