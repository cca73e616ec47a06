"""``seatrial.gate``, ``sweep``, ``explore`` and ``heal``, with scripted trials."""

import itertools
import signal
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest

import seatrial
from runner.campaigns import scheduler
from tests.runner.campaigns.scripted_project import SCENARIO, Project, ScriptedTrials

CALLS = {
    "gate": lambda **options: seatrial.gate("gate.yaml", **options),
    "sweep": lambda **options: seatrial.sweep("s.yaml", {"a": [1]}, times=3, **options),
    "explore": lambda **options: seatrial.explore("s.yaml", budget=3, per_network=1, seed=1, **options),
}


class Trials(ScriptedTrials):
    def wait(self, within_s=0):
        self._check_cancel()
        return super().wait()


@pytest.fixture
def project(tmp_path, monkeypatch):
    instance = Project(tmp_path, lambda: "held")
    (tmp_path / "s.yaml").write_text(SCENARIO + "parameters: {a: 1}\nabout: case $a\n")
    (tmp_path / "gate.yaml").write_text("seatrial: 2\ngate: g\nscenarios: [{file: s.yaml, times: 3}]\n")
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(scheduler, "TrialProcesses", lambda *_, **__: Trials(instance))
    return instance


def during_second_trial(project, action):
    numbers = itertools.count(1)
    project.script = lambda: (next(numbers) == 2 and action()) or "held"


@pytest.mark.parametrize(
    ("name", "kind", "code"),
    [
        ("gate", "held", 0),
        ("gate", "fork", 1),
        ("gate", "down", 3),
        ("sweep", "down", 3),
        ("explore", "fork", 1),
    ],
)
def test_campaign_result_is_truthy_only_for_exit_code_0(project, capsys, name, kind, code):
    project.script = lambda: kind
    result = CALLS[name](progress=False)
    assert (result.exit_code, bool(result)) == (code, code == 0)
    assert kind not in capsys.readouterr().err


@pytest.mark.parametrize("name", CALLS)
def test_ctrl_c_raises_keyboard_interrupt_only_after_the_trials_have_ended(project, name):
    before = signal.getsignal(signal.SIGINT)
    during_second_trial(project, lambda: signal.raise_signal(signal.SIGINT))
    with pytest.raises(KeyboardInterrupt) as raised:
        CALLS[name]()
    assert raised.value.result.exit_code == 4
    assert [(t.kind, t.stored) for t in project.started] == [("held", True), ("interrupted", True)]
    assert signal.getsignal(signal.SIGINT) is before


@pytest.mark.parametrize("name", CALLS)
def test_campaign_in_a_worker_thread_stops_when_its_stop_event_is_set(project, name):
    stop = threading.Event()
    during_second_trial(project, stop.set)
    with ThreadPoolExecutor() as threads:
        result = threads.submit(CALLS[name], stop=stop).result()
    assert (result.exit_code, [t.kind for t in project.started]) == (4, ["held", "interrupted"])


@pytest.mark.filterwarnings("ignore::UserWarning")
def test_sweep_accepts_python_values_and_returns_a_table_of_its_trials(project):
    result = seatrial.sweep("s.yaml", {"a": [0, 0.5, "1.10", "x,y"]}, times=1)
    assert [t.series for t in project.started] == [f"crash a={v}" for v in ("0", "0.5", "1.10", "x,y")]
    assert len(result.trials()) == len(result.runs) == 4


@pytest.mark.parametrize(
    "arguments",
    [
        {"values": ["a"]},
        {"values": {"b": [1]}},
        {"values": {"a": []}},
        {"times": 0},
        {"jobs": "2"},
        {"budget": -1},
    ],
)
def test_sweep_rejects_invalid_arguments_before_it_creates_a_run_folder(project, arguments):
    with pytest.raises(seatrial.InputError) as raised:
        seatrial.sweep("s.yaml", **{"values": {"a": [1]}, **arguments})
    assert "--sweep" not in str(raised.value)
    assert not (project.path / "runs").exists()


def test_heal_succeeds_on_an_empty_folder_and_rejects_a_missing_folder(tmp_path):
    assert seatrial.heal(tmp_path).exit_code == 0
    with pytest.raises(seatrial.InputError):
        seatrial.heal(tmp_path / "missing")


def test_sweep_reports_which_parameter_combinations_have_no_conclusive_trial(project, capsys):
    project.script = lambda: "down"
    assert CALLS["sweep"]().exit_code == 3
    assert "a=1" in capsys.readouterr().err.splitlines()[-1].partition("no conclusive trial")[2]
