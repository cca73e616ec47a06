"""``seatrial run``: engine options, output and exit codes."""

import json
import sys
from xml.etree import ElementTree as ET

import pytest

from runner.records.run_directory import DirectoryError

pytestmark = pytest.mark.long


@pytest.mark.parametrize(
    ("verdict_name", "code"),
    [("held", 0), ("violated", 1), ("inconclusive", 3), ("inconclusive", 4), ("held", 5)],
)
def test_run_prints_the_verdict_and_returns_its_exit_code(call, engine, verdict_name, code):
    engine.runs = [(verdict_name, code)]
    done = call("run", "good.yaml")
    assert done.exit_code == code
    assert f"{verdict_name.upper()}  pair" in done.stdout


def test_command_line_options_are_passed_to_the_engine(call, engine):
    done = call(
        "run", "good.yaml", "--out", "elsewhere", "--seed", 11, "--lease", "45s", "--timeout", "2m",
        "--keep-on-violation", "--set", "network.nodes.count=6",
    )  # fmt: skip
    assert done.exit_code == 0
    scenario, options = engine.asked[0]
    assert len(scenario.network.groups[0].members) == 6
    assert (options.seed, options.lease_s, options.timeout_s, options.keep) == (
        11,
        45.0,
        120.0,
        "on_violation",
    )
    assert (options.out / "run-1" / "journal.jsonl").exists()


@pytest.mark.parametrize(
    ("flags", "watches"),
    [
        ([], True),
        (["--repeat", 2], True),
        (["--fail-early"], True),
        (["--brief"], False),
        (["--run-name", "t"], False),
    ],
)
def test_only_brief_runs_and_the_trials_of_campaigns_end_before_the_deadline(call, engine, flags, watches):
    call("run", "good.yaml", *flags)
    assert {options.watches_deadline for _, options in engine.asked} == {watches}


def test_progress_goes_to_standard_error_and_the_summary_to_standard_output(call, engine):
    done = call("run", "good.yaml")
    assert "steady state: the timeline begins" in done.stderr
    assert "steady state: the timeline begins" not in done.stdout
    assert "Report: runs/run-1/report.html" in done.stdout


def test_json_output_contains_only_the_verdict(call, engine):
    engine.runs = [("violated", 1)]
    done = call("run", "good.yaml", "--json")
    assert done.exit_code == 1
    assert json.loads(done.stdout)["verdict"] == "violated"


def test_exit_code_in_the_json_verdict_is_5_if_the_teardown_fails(call, engine):
    engine.runs = [("held", 5)]
    assert json.loads(call("run", "good.yaml", "--json", "-q").stdout)["exit_code"] == 5


def test_quiet_prints_a_single_summary_line(call, engine):
    done = call("run", "good.yaml", "--quiet")
    assert done.stdout == "pair: HELD (seed 7, recovered after 1.0 s; runs/run-1)\n"
    assert done.stderr == ""


def test_reports_are_written_to_the_run_directory(call, engine, folder):
    call("run", "good.yaml", "--junit", "all.xml")
    assert ET.parse(folder / "runs/run-1/junit.xml").getroot().get("tests") == "1"
    assert json.loads((folder / "runs/run-1/chaostoolkit-journal.json").read_text())["status"] == "completed"
    assert (folder / "runs/run-1/picture.svg").read_text().startswith("<svg")
    assert ET.parse(folder / "all.xml").getroot().get("tests") == "1"
    for file in ("runs/run-1/junit.xml", "all.xml"):
        assert ET.parse(folder / file).getroot()[0].get("time") == "9.000"


def test_a_run_without_a_verdict_is_an_error_in_junit(call, engine, folder):
    engine.runs = [(None, 4)]
    assert call("run", "good.yaml", "--junit", "all.xml").exit_code == 4
    assert ET.parse(folder / "all.xml").getroot().get("errors") == "1"


def test_repeat_counts_verdicts_and_returns_the_worst_exit_code(call, engine):
    engine.runs = [("held", 0), ("inconclusive", 3), ("held", 0), ("violated", 1)]
    done = call("run", "good.yaml", "--repeat", 4)
    assert done.exit_code == 1
    assert "4 runs: 2 held, 1 violated, 1 inconclusive" in done.stdout
    assert "recovered after 1.0 s / 2.0 s / 3.0 s (min / median / max)" in done.stdout


def test_json_output_of_several_runs_is_a_list(call, engine):
    done = call("run", "good.yaml", "good.yaml", "--json")
    assert [v["verdict"] for v in json.loads(done.stdout)] == ["held", "held"]


def test_repeat_option_makes_the_json_output_a_list_even_if_only_one_trial_ran(call, engine):
    engine.runs = [("violated", 1)]
    done = call("run", "good.yaml", "--repeat", 3, "--fail-fast", "--json")
    assert [v["verdict"] for v in json.loads(done.stdout)] == ["violated"]


def test_fail_fast_stops_after_the_first_violation(call, engine):
    engine.runs = [("held", 0), ("violated", 1), ("held", 0)]
    done = call("run", "good.yaml", "--repeat", 3, "--fail-fast")
    assert len(engine.asked) == 2
    assert "1 more not started" in done.stderr


def test_interrupt_cancels_the_remaining_repeats(call, engine):
    engine.runs, engine.why = [("inconclusive", 4)] * 3, "interrupt"
    assert call("run", "good.yaml", "--repeat", 3).exit_code == 4
    assert len(engine.asked) == 1


def test_invalid_files_are_all_reported_and_no_trial_starts(call, engine, folder):
    (folder / "bad.yaml").write_text(
        "seatrial: 2\nname: x\nnetwork: {driver: local, nodes: {count: no, use: devnet}}\n"
    )
    (folder / "worse.yaml").write_text("timeline: [\n")
    done = call("run", "good.yaml", "bad.yaml", "worse.yaml", "missing.yaml")
    assert done.exit_code == 2
    assert engine.asked == []
    assert not (folder / "runs").exists()
    lines = done.stderr.splitlines()
    assert any(line.startswith("bad.yaml:3:") for line in lines)
    assert any(line.startswith("worse.yaml:") for line in lines)
    assert any(line.startswith("missing.yaml") and "cannot be read" in line for line in lines)
    assert "Traceback" not in done.output


def test_plan_that_exceeds_the_limits_exits_with_2_before_the_engine_starts(call, engine, folder):
    text = (folder / "good.yaml").read_text().replace("timeline:", "limits: {hit: 10%}\ntimeline:")
    (folder / "limited.yaml").write_text(text)
    done = call("run", "limited.yaml")
    assert done.exit_code == 2
    assert done.stderr.startswith("limited.yaml:7:1: ")
    assert engine.asked == []


@pytest.mark.parametrize(
    "arguments",
    [
        ("--lease", "5"), ("--timeout", "2 layers"), ("--lease", "0s"), ("--param", "x"), ("--set", "count"),
        ("--param", "nobody=3"), ("--set", "network.nodes.colour=red"), ("--network", "missing.yaml"),
        ("--keep", "--repeat", "2"),
    ],
)  # fmt: skip
def test_invalid_options_exit_with_2_and_a_one_line_error(call, engine, arguments):
    done = call("run", "good.yaml", *arguments)
    assert done.exit_code == 2, done.output
    assert len(done.stderr.splitlines()) == 1
    assert engine.asked == []


def test_unwritable_output_folder_is_reported_with_the_fix(call, engine):
    engine.runs = [(None, DirectoryError("/proc/x: no run directory can be made there"))] * 2
    done = call("run", "good.yaml")
    assert done.exit_code == 4
    assert "no run directory can be made there; choose another folder with --out" in done.stderr
    assert call("up", "good.yaml").stderr == done.stderr


def test_progress_display_failure_does_not_affect_the_trial(call, engine, monkeypatch):
    from runner.reports import progress

    def broken(self, event):
        raise ZeroDivisionError("oops")

    monkeypatch.setattr(progress.ProgressReporter, "feed", broken)
    done = call("run", "good.yaml")
    assert done.exit_code == 0
    assert done.stderr.count("the progress display failed") == 1


@pytest.fixture
def child(monkeypatch):
    """Replaces the trial process with Python code."""
    from runner.campaigns.trials import trial_processes

    return lambda code: monkeypatch.setattr(
        trial_processes, "child_command", lambda module: [sys.executable, "-c", code]
    )


ECHO = """
import json, sys
request = json.loads(input())
reason = f"{request['scenario']} {request['sets']} {request['options']['seed']}"
document = {"verdict": "violated", "seed": 3, "expectations": [], "reasons": [reason]}
print(json.dumps({"over": {"document": document}}))
sys.exit(1)
"""


def test_parallel_jobs_run_in_separate_processes(call, engine, child):
    child(ECHO)
    done = call("run", "good.yaml", "--repeat", 3, "--jobs", 2, "--set", "network.nodes.count=6", "--seed", 3)
    assert done.exit_code == 1
    assert "3 runs: 3 violated" in done.stdout
    assert "good.yaml {'network.nodes.count': '6'} 3" in done.stdout
    assert engine.asked == []


def test_a_crashed_trial_process_gives_exit_code_4_rather_than_a_violation(call, engine, child):
    child("raise ImportError('broken')")
    assert call("run", "good.yaml", "--repeat", 2, "--jobs", 2).exit_code == 4


def test_a_killed_trial_process_gives_exit_code_4_and_its_signal_is_reported(call, engine, child):
    child("import os, signal; os.kill(os.getpid(), signal.SIGKILL)")
    done = call("run", "good.yaml", "--repeat", 2, "--jobs", 2)
    assert done.exit_code == 4
    assert "killed by signal 9" in done.stdout


def test_fail_fast_cancels_the_unstarted_trials_of_a_parallel_run(call, engine, child):
    child(ECHO)
    done = call("run", "good.yaml", "--repeat", 12, "--jobs", 2, "--fail-fast")
    assert "of 12 trials were not started" in done.stderr
