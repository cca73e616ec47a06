"""A gate's pod pool, with local processes in place of pods."""

from __future__ import annotations

import io
import json
import os
import signal
import subprocess
import sys
import tarfile
import threading
import time
from dataclasses import replace

import pytest
import yaml

from runner.campaigns.cluster import pod_entrypoint, pod_pool, trial_job
from runner.campaigns.errors import SetupError
from runner.campaigns.gate.folder import GateFolder
from runner.campaigns.scheduler import CampaignScheduler
from runner.campaigns.trials import trial_progress
from runner.networks.base import NetworkError
from runner.networks.kubernetes.job import PodOptions
from runner.scenario import load
from tests.runner.campaigns.builders import gate

pytestmark = pytest.mark.long

SCENARIO = {
    "seatrial": 2,
    "network": {"driver": "local", "nodes": {"count": 2, "use": "devnet"}},
    "timeline": [{"at": "1s", "for": "1s", "partition": "halves", "name": "split"}],
    "expect": [{"after": "split", "within": "5s", "that": ["connected"]}],
}
STAND_IN = """
import sys
from runner.campaigns.cluster import pod_entrypoint
real = pod_entrypoint._command
pod_entrypoint._command = lambda trial: [sys.executable, "-c", TRIAL, *real(trial)[4:]]
pod_entrypoint.SUBCOMMANDS[sys.argv[1]]()
"""
TRIAL = """
import json, signal, sys, time
from pathlib import Path
import yaml
file, _, out, *words = sys.argv[1:]
name = yaml.safe_load(Path(file).read_text())["name"]
run = Path(out, "20261221-101500-same")
run.mkdir(parents=True)
ended = []
signal.signal(signal.SIGTERM, lambda *_: ended.append(1))
if name == "long": (run / "ready").touch()
while name == "long" and not ended: time.sleep(0.01)
pods = Path(out).parents[2]
if name == "steps": (run / "journal.jsonl").write_text('{"event":"step","step":"split"}\\n')
while name == "steps" and not (pods / "shown").exists(): time.sleep(0.01)
while name == "bad" and not list(pods.glob("*/seatrial-run/runs/*/ready")): time.sleep(0.01)
outcome = "inconclusive" if ended else "violated" if name == "bad" else "held"
code = {"held": 0, "violated": 1}.get(outcome, 4)
(run / "verdict.json").write_text(json.dumps({
    "seatrial": "", "schema": 0, "run": run.name, "scenario": {}, "seed": 1, "verdict": outcome,
    "exit_code": code, "reasons": [" ".join(words)], "expectations": []}))
sys.exit(code)
"""


class Stream:
    """A command's input and output, as ``runner.networks.kubernetes.exec_stream`` gives them."""

    def __init__(self, process):
        self._process, self.stderr_tail, self.status = process, b"", None
        self.read_fd, self.write_fd = os.dup(process.stdout.fileno()), os.dup(process.stdin.fileno())
        process.stdout.close()
        process.stdin.close()

    def wait(self, within_s):
        if self._process.wait(within_s) == 0:
            self.status = {"status": "Success"}
        return True

    def end(self):
        self._process.wait(5)


class Job:
    """Stands in for ``RunnerJob``."""

    made, deleted, lost, folder = {}, [], set(), None
    namespace, name = "seatrial", "run-x"

    def __init__(self, cluster, namespace, name, index=None, options=None):
        self.index = index

    @classmethod
    def send(cls, cluster, namespace, **how):
        cls.made.update(how)
        return cls(cluster, namespace, cls.name)

    def wait(self, left=None):
        if self.index in self.lost:
            raise NetworkError("there is no room for it")

    def run_command(self, argv):
        assert argv[-1] == "stay"
        return b""

    def delete(self):
        self.deleted.append(self.name)

    def speak(self, argv):
        home = self.folder / f"pod-{self.index}"
        home.mkdir(exist_ok=True)
        code = STAND_IN.replace("TRIAL", repr(TRIAL))
        return Stream(
            subprocess.Popen(
                [sys.executable, "-c", code, argv[-1]],
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                env={**os.environ, "TMPDIR": str(home)},
            )
        )


@pytest.fixture
def run(tmp_path, monkeypatch):
    """Run a gate in this many pods. Each series is named after the behaviour of its trials."""
    monkeypatch.setattr(pod_pool, "RunnerJob", Job)
    monkeypatch.setattr(pod_pool, "RETRY_WITHIN_S", 0.1)
    monkeypatch.setattr(pod_pool, "PAUSE_S", 0.05)
    for name, empty in (("made", {}), ("deleted", []), ("lost", set()), ("folder", tmp_path)):
        monkeypatch.setattr(Job, name, empty)

    def call(*series, count=2, heard=None, **how):
        for name, _ in series:
            (tmp_path / f"{name}.yaml").write_text(yaml.safe_dump({**SCENARIO, "name": name}))
        definition = gate(*((name, times) for name, times in series))
        files = tuple(replace(s, file=str(tmp_path / f"{s.name}.yaml")) for s in definition.series)
        definition = replace(definition, series=files)
        settings = pod_pool.PodSettings(None, "seatrial", "an-image", count, privileged=True)
        folder = GateFolder.create(tmp_path, definition)
        scheduler = CampaignScheduler(
            definition, folder, parallel=count, trials=lambda: pod_pool.PodPool(settings, heard), **how
        )
        decision = scheduler.run()
        left = [thread for thread in threading.enumerate() if thread.name.startswith("pod ")]
        assert not left, "threads that speak to the cluster when Python ends crash it"
        return decision, scheduler

    return call


def test_exit_and_verdict_events_are_emitted_for_each_in_cluster_trial(run):
    events = []
    _, scheduler = run(("good", 2), heard=events.append)
    expected = [(r.run, event) for r in scheduler.results for event in ("exit", "verdict")]
    assert sorted((e["of"], e["event"]) for e in events) == sorted(expected)
    assert len(set(expected)) == 4


@pytest.mark.timeout(60)
def test_the_step_of_a_trial_in_a_pod_is_shown_while_it_runs(run, tmp_path, monkeypatch):
    def note(line):
        if "steps (split)" in line:
            (tmp_path / "shown").touch()  # only this ends the trial

    monkeypatch.setattr(trial_progress, "EVERY_S", 0.0)
    _, scheduler = run(("steps", 1), shows_steps=True, note=note)
    assert [result.exit_code for result in scheduler.results] == [0]


def test_trials_run_in_pods_and_their_folders_are_downloaded(run):
    decision, scheduler = run(("good", 4), words=["--allow-exec"])
    assert decision.answer == "launch", decision
    assert (Job.made["pods"], Job.made["privileged"], Job.deleted) == (2, True, ["run-x"])
    runs = {r.run for r in scheduler.results}
    assert len(runs) == 4, "runs of one name in several pods are kept apart"
    assert all((scheduler._folder.trials / r / "verdict.json").exists() for r in runs)
    first = scheduler.results[0]
    assert first.reasons == (f"--quiet --run-name {first.run} --allow-exec --fail-early",)


def test_running_trials_are_stopped_gracefully_once_the_decision_is_certain(run):
    decision, scheduler = run(("bad", 1), ("long", 1))
    assert (decision.answer, scheduler.ended_by) == ("do not launch", "")
    assert [r.outcome for r in scheduler.results] == ["violated"]
    verdicts = [json.loads(f.read_text()) for f in scheduler._folder.trials.glob("*/verdict.json")]
    (ended,) = (v for v in verdicts if v["exit_code"] == 4)
    assert ended["verdict"] == "inconclusive"
    assert Job.deleted == ["run-x"]


def test_ctrl_c_ends_the_trials_and_the_job(run):
    def interrupt():
        while not list(Job.folder.glob("pod-*/seatrial-run/runs/*/ready")):
            time.sleep(0.01)
        os.kill(os.getpid(), signal.SIGINT)

    threading.Thread(target=interrupt).start()
    _, scheduler = run(("long", 9), count=1)
    assert scheduler.ended_by == "interrupted (Ctrl-C)"
    assert (scheduler.results, Job.deleted) == ([], ["run-x"])


def test_gate_continues_without_an_unschedulable_pod(run):
    Job.lost.add(1)
    assert run(("good", 3))[0].answer == "launch"


def test_gate_reports_the_reason_if_no_pod_can_be_scheduled(run):
    Job.lost.update((0, 1))
    decision, _ = run(("good", 3))
    assert decision.answer == "cannot tell"
    assert "there is no room for it" in decision.reasons[0]


def test_unresponsive_pod_times_out(run, monkeypatch):
    monkeypatch.setattr(pod_pool, "SILENT_S", 1.0)
    decision, scheduler = run(("long", 1), count=1)
    assert decision.answer == "cannot tell"
    assert "stopped responding" in scheduler.results[0].reasons[0]


def test_a_pod_starts_its_next_trial_only_after_the_orphaned_trial_has_ended(tmp_path, monkeypatch):
    monkeypatch.setattr(Job, "folder", tmp_path)
    pod = Job(None, "", "", 0)
    first = pod.speak(["trial"])
    os.write(first.write_fd, pod_entrypoint.encode_trial("name: long", []).encode() + b"\n")
    runs = tmp_path / "pod-0" / "seatrial-run" / "runs"
    while not list(runs.glob("*/ready")):
        time.sleep(0.01)
    second = pod.speak(["trial"])
    os.write(second.write_fd, pod_entrypoint.encode_trial("name: good", []).encode() + b"\n")
    time.sleep(2)
    assert list(runs.glob("*/ready")), "the first goes on"
    os.close(first.write_fd)
    os.close(first.read_fd)  # its client is gone, so the next trial may delete its result at once
    with open(second.read_fd, "rb") as pipe:
        output = pipe.read()
    assert trial_job.unpack(output[output.index(b"\x1f\x8b") :], tmp_path / "out")[0] == 0
    os.close(second.write_fd)
    first.end()


def test_in_cluster_gate_requires_a_context_and_an_image(call, tmp_path):
    (tmp_path / "one.yaml").write_text(yaml.safe_dump({**SCENARIO, "name": "one"}))
    gate_file = {"seatrial": 1, "gate": "launch", "scenarios": [{"file": "one.yaml"}]}
    (tmp_path / "gate.yaml").write_text(yaml.safe_dump(gate_file))
    done = call("gate", str(tmp_path / "gate.yaml"), "--in-cluster", "--out", str(tmp_path / "runs"))
    assert done.exit_code == 2
    assert "pass --context and --image" in done.stderr
    assert not (tmp_path / "runs").exists()


def test_in_cluster_trial_is_refused_at_once_if_its_image_would_lack_seatrial():
    network = {
        "driver": "kubernetes",
        "context": "none",
        "namespace": "net",
        "nodes": {"find": {"pod": "n*"}},
    }
    scenario = load({**SCENARIO, "network": network}, file="one.yaml").scenario
    with pytest.raises(SetupError, match="pass --image"):
        trial_job.submit(scenario, [], image="", options=PodOptions())
    with pytest.raises(SetupError, match="pass --image"):
        pod_pool.pod_settings(None, {"one": scenario}, context="", image="", parallel=1)
    assert trial_job.default_image({"agent": {"image": "mine"}}, PodOptions()) == "mine"


def test_a_result_archive_writes_only_inside_its_run_folder(tmp_path):
    packed, link = io.BytesIO(), tarfile.TarInfo("runs/r/link")
    link.type, link.linkname = tarfile.SYMTYPE, str(tmp_path)
    with tarfile.open(fileobj=packed, mode="w") as tar:
        tar.addfile(link)
        for name in ("code", "said", "runs/r/logs/a", "runs/r/../b", "runs/r/link/c"):
            member = tarfile.TarInfo(name)
            member.size = 1
            tar.addfile(member, io.BytesIO(b"0"))
    *_, folder = trial_job.unpack(packed.getvalue(), tmp_path / "out")
    assert {one for one in tmp_path.rglob("*") if one.is_file()} == {folder / "logs/a", folder / "link/c"}
