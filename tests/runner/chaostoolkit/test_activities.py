"""The Chaos Toolkit activity server, with real activities that misbehave."""

from __future__ import annotations

import os
import signal
import time
from pathlib import Path
from typing import Any

import pytest

from tests.runner.chaostoolkit.conftest import EXTENSIONS, all_exit, runs, sample_activity

pytestmark = [pytest.mark.long, pytest.mark.full]


def program_at(path: str) -> dict[str, Any]:
    """An activity that runs a program."""
    return {"name": "x", "type": "action", "provider": {"type": "process", "path": path}}


def test_activity_runs_and_returns_its_output(opened):
    done = opened.run(sample_activity("answer", value={"height": 7}))
    assert (done["status"], done["output"], done["why"], done["met"]) == (
        "succeeded",
        {"height": 7},
        "",
        None,
    )
    assert done["from"] <= done["to"] <= time.monotonic()


def test_activities_run_concurrently(opened):
    since = time.monotonic()
    slow = [opened.ask("run", activity=sample_activity("wait", seconds=1), within_s=9) for _ in range(5)]
    quick = opened.ask("run", activity=sample_activity("answer"), within_s=9)
    responses = [opened.hear() for _ in range(6)]
    assert responses[0]["id"] == quick
    assert {a["id"] for a in responses[1:]} == set(slow)
    assert max(a["from"] for a in responses) < min(a["to"] for a in responses[1:]), "one waited for another"
    assert time.monotonic() - since < 5


@pytest.mark.parametrize(
    ("activity", "why"),
    [
        (sample_activity("fail", text="no\nluck"), "ValueError: no luck"),
        (sample_activity("end", code=3), "its process exited with code 3 before returning a result"),
        (sample_activity("leave", code=3), "SystemExit: 3"),
        (
            {"name": "x", "type": "probe", "provider": {"type": "http", "url": "http://127.0.0.1:1/"}},
            "Connection refused (failed to connect to http://127.0.0.1:1/)",
        ),
        (
            sample_activity("ask", url="http://127.0.0.1:1/"),
            "Connection refused (requests.exceptions.ConnectionError)",
        ),
        ({"name": "x", "type": "probe", "provider": {"type": "http", "url": "nonsense"}}, "MissingSchema: "),
    ],
)
def test_failed_activity_reports_its_reason_and_the_next_one_runs(opened, activity, why):
    done = opened.run(activity)
    assert done["status"] == "failed"
    assert why in done["why"]
    assert opened.run(sample_activity("answer", value=1))["output"] == 1


@pytest.mark.parametrize(
    ("kind", "arguments", "status", "why"),
    [
        ("action", ["-c", "exit 0"], "succeeded", ""),
        ("action", ["-c", "echo no such worker >&2; exit 3"], "failed", "status 3: no such worker"),
        ("action", ["-c", "exit 1"], "failed", "its program ended with status 1"),
        ("probe", ["-c", "exit 1"], "succeeded", ""),
        ("probe", ["-c", "no-such-program; exit 127"], "failed", "not found"),
        ("probe", ["-c", "/etc/passwd; exit 126"], "failed", "ermission denied"),
    ],
)
def test_action_fails_if_its_process_exits_with_an_error(opened, kind, arguments, status, why):
    provider = {"type": "process", "path": "sh", "arguments": arguments}
    done = opened.run({"name": "x", "type": kind, "provider": provider})
    assert done["status"] == status
    assert done["why"].endswith(why)
    assert done["output"]["status"] == int(arguments[1].split()[-1]), "the status is still reported"


def test_activity_that_resists_termination_is_killed_with_its_children_on_timeout(opened, tmp_path):
    note = tmp_path / "pids"
    done = opened.run(sample_activity("cling", note=str(note)), within_s=1.5)
    assert (done["status"], done["why"]) == ("timeout", "it timed out after 1.5 s and was killed")
    assert done["to"] - done["from"] < 1.5 + 2
    pids = [int(p) for p in note.read_text().split()]
    assert len(pids) == 3
    assert [p for p in pids if runs(p)] == []


@pytest.mark.parametrize("how", ["end of requests", "killed"])
def test_no_activity_process_outlives_the_server(opened, tmp_path, how):
    notes = [tmp_path / f"pids{i}" for i in range(2)]
    for note in notes:
        opened.ask("run", activity=sample_activity("cling", note=str(note)), within_s=100)
    left = opened.run(sample_activity("leave_behind"))["output"]
    until = time.monotonic() + 10
    while not all(n.exists() and n.read_text() for n in notes) and time.monotonic() < until:
        time.sleep(0.02)
    pids = [left, *(int(p) for n in notes for p in n.read_text().split())]
    assert len(pids) == 7
    assert all(map(runs, pids))
    if how == "killed":
        opened.process.kill()
        assert all_exit(pids)
    else:
        assert opened.end() == 0
        assert [p for p in pids if runs(p)] == [], "it did not wait for them"


def test_background_processes_outlive_an_action_but_not_a_probe(opened):
    kept = opened.run(sample_activity("leave_behind"))["output"]
    ended = opened.run(sample_activity("leave_behind", type="probe"))["output"]
    assert all_exit([ended], 0)
    assert runs(kept)
    assert opened.end() == 0
    assert not runs(kept)


def test_background_process_outlives_the_server_only_with_the_keep_option(opened):
    kept = opened.run(sample_activity("leave_behind"), keep=True)["output"]
    ended = opened.run(sample_activity("leave_behind"))["output"]
    opened.run(sample_activity("kill_guard", note=os.devnull))
    assert opened.end() == 0
    assert runs(kept)
    os.kill(kept, signal.SIGKILL)
    assert not runs(ended)


def test_activity_that_kills_its_supervisor_is_still_terminated(opened, tmp_path):
    done = opened.run(sample_activity("kill_guard", note=str(tmp_path / "pids")))
    assert (done["status"], done["why"]) == ("failed", "its supervisor process was killed")
    assert opened.run(sample_activity("answer", value=1))["output"] == 1
    assert all_exit([int(p) for p in (tmp_path / "pids").read_text().split()])


def test_printed_output_goes_only_to_the_log(opened):
    assert opened.run(sample_activity("show", text="look at me"))["status"] == "succeeded"
    assert opened.end() == 0
    assert opened.log.count("show: look at me\n") == 4


def test_output_printed_on_import_does_not_corrupt_responses(opened):
    prints_on_import = {
        "name": "c",
        "type": "action",
        "provider": {"type": "python", "module": "prints_on_import", "func": "answer"},
    }
    assert opened.check(prints_on_import) == ""
    assert opened.run(prints_on_import)["output"] == 1


def test_output_flood_is_truncated_in_the_log_and_blocks_no_other_activity(opened):
    assert opened.run(sample_activity("flood"))["status"] == "succeeded"
    assert opened.run(sample_activity("answer", value=1))["output"] == 1
    time.sleep(0.5)
    assert opened.end() == 0
    assert "flood: (further output is omitted)\n" in opened.log
    assert len(opened.log) < 300_000


def test_long_output_is_truncated_and_non_json_output_is_stringified(opened):
    long = opened.run(
        {**sample_activity("rows", count=100_000), "tolerance": {"type": "regex", "pattern": "x"}}
    )
    assert long["output"].startswith('["xxxxxxxxxx", ')
    assert long["output"].endswith("… (truncated from 1400000 characters)")
    assert len(long["output"]) < 4100
    odd = opened.run(sample_activity("odd"))
    assert odd["status"] == "succeeded"
    assert "PosixPath('/x')" in odd["output"]
    assert opened.run(sample_activity("circle"))["output"] == "[[...]]"


def test_tolerance_is_checked_against_the_output_of_each_run(opened):
    probe = {**sample_activity("answer", type="probe", value=5), "tolerance": [1, 5]}
    assert opened.run(probe)["met"] is True
    assert opened.run({**probe, "tolerance": [6, 9]})["met"] is False
    tolerance = {"type": "probe", "name": "t", "provider": sample_activity("answer", x=0)["provider"]}
    tolerance["provider"]["arguments"] = {}
    for value, met in ((0, False), (1, True)):
        probe = {**sample_activity("answer", type="probe", value=value), "tolerance": tolerance}
        assert opened.run(probe)["met"] is met
    failed = opened.run({**sample_activity("answer", type="probe"), "tolerance": [1, 5]})
    assert failed["met"] is None
    assert "could not be checked against the tolerance: TypeError" in failed["why"]


@pytest.mark.parametrize(
    ("provider", "why"),
    [
        (sample_activity("broken_judge")["provider"], "RuntimeError: no judge"),
        (
            {"type": "process", "path": "sh", "arguments": {"-c": "exit 2"}},
            "its program ended with status 2",
        ),
    ],
)
def test_result_is_unknown_if_the_probe_that_checks_the_tolerance_fails(opened, provider, why):
    judge = {"type": "probe", "name": "judge", "provider": provider}
    done = opened.run({**sample_activity("answer", type="probe", value=1), "tolerance": judge})
    assert (done["status"], done["met"]) == ("succeeded", None)
    assert done["why"] == f"the probe's output could not be checked against the tolerance: {why}"


@pytest.mark.parametrize(("path", "met"), [("true", True), ("false", False)])
def test_exit_status_of_a_tolerance_process_decides_the_result(opened, path, met):
    judge = {"type": "probe", "name": "judge", "provider": {"type": "process", "path": path, "arguments": {}}}
    done = opened.run({**sample_activity("answer", type="probe", value=1), "tolerance": judge})
    assert (done["status"], done["met"], done["why"]) == ("succeeded", met, "")


def test_configuration_and_secrets_are_loaded_as_the_toolkit_does(program):
    worker = program(WHERE="here", KEY="k1-is-secret")
    problem = worker.open(
        configuration={
            "where": {"type": "env", "key": "WHERE"},
            "height": {
                "type": "probe",
                "name": "height",
                "provider": sample_activity("answer", value=7)["provider"],
            },
            "plain": 3,
        },
        secrets={"door": {"key": {"type": "env", "key": "KEY"}}},
    )
    assert problem == ""
    activity = sample_activity("told")
    activity["provider"]["secrets"] = ["door"]
    output = worker.run(activity)["output"]
    assert output == {
        "configuration": {"where": "here", "height": 7, "plain": 3},
        "secrets": {"key": "***"},
    }
    assert worker.run(sample_activity("answer", value="${height}"))["output"] == 7
    assert (
        worker.run({**sample_activity("answer", value="${key}"), "tolerance": "k1-is-secret"})["met"] is True
    )


def test_secrets_are_redacted_in_responses_and_the_log(program):
    secret = 'open "sesame" & go/7'
    worker = program()
    probe = {"type": "probe", "name": "p", "provider": sample_activity("show", text="${key}")["provider"]}
    assert worker.open(secrets={"door": {"key": secret, "pin": 90210}}, configuration={"p": probe}) == ""
    responses = [
        worker.run(sample_activity("show", text="${key}")),
        worker.run(sample_activity("fail", text="it was ${key}")),
        worker.run(sample_activity("answer", value={"${key}": ["${key}", 90210]})),
        worker.run(
            {"name": "x", "type": "probe", "provider": {"type": "http", "url": "http://127.0.0.1:1/?${key}"}}
        ),
        worker.run(
            {
                **sample_activity("answer", value="long"),
                "provider": {"type": "process", "path": "echo", "arguments": ["${key}"]},
            }
        ),
    ]
    assert worker.end() == 0
    for text in (str(responses), worker.log):
        assert "***" in text
        assert "sesame" not in text
        assert "90210" not in text


def test_truncation_does_not_leak_part_of_a_secret(program):
    """Both a program's last output and long failure reasons are truncated."""
    worker = program()
    secret = "correct-horse-battery-staple"
    assert worker.open(secrets={"door": {"key": secret}}) == ""
    arguments = ["-c", 'printf "%s%0185d" "$0" 0 >&2; exit 3', "${key}"]
    shell = {"type": "process", "path": "sh", "arguments": arguments}
    done = worker.run({"name": "half", "type": "action", "provider": shell})
    assert done["why"].endswith("***" + 185 * "0")
    for before in range(440, 500, 10):
        assert "corr" not in worker.run(sample_activity("fail", text=before * "x" + "${key}"))["why"]


@pytest.mark.parametrize(
    ("settings", "problem"),
    [
        ({"secrets": {"a": {"b": {"type": "env", "key": "NOT_THERE"}}}}, "NOT_THERE"),
        ({"configuration": {"b": {"type": "env", "key": "NOT_THERE"}}}, "NOT_THERE"),
        (
            {
                "configuration": {
                    "b": {
                        "type": "probe",
                        "name": "b",
                        "provider": sample_activity("fail", text="x")["provider"],
                    }
                }
            },
            "the probe for configuration key 'b' failed: ActivityFailed: ValueError: x",
        ),
        (
            {"controls": [{"name": "c", "provider": {"type": "python", "module": "not.there"}}]},
            "the module 'not.there' cannot be imported: No module named 'not'",
        ),
        ({"folder": "/not/there"}, "/not/there"),
    ],
)
def test_unloadable_configuration_or_secrets_are_reported(program, settings, problem):
    assert problem in program().open(**settings)


def test_missing_chaoslib_is_reported_with_the_install_command(program, tmp_path):
    (tmp_path / "chaoslib.py").write_text("raise ModuleNotFoundError('not there', name='chaoslib')")
    assert program(PYTHONPATH=str(tmp_path)).open() == (
        "Chaos Toolkit's library is not installed: pip install chaostoolkit-lib"
    )


def test_activities_run_with_the_experiments_controls_but_ignore_controls_in_user_settings(program, tmp_path):
    def control(label, **more):
        provider = {"type": "python", "module": "recording_control", "arguments": {"label": label}}
        return {"name": label, "provider": provider, **more}

    home = tmp_path / "home" / ".chaostoolkit"
    home.mkdir(parents=True)
    home.joinpath("settings.yaml").write_text(
        "controls: {mine: {provider: {type: python, module: recording_control, arguments: {label: home}}}}"
    )
    notes = tmp_path / "notes"
    worker = program(HOME=str(home.parent))
    assert worker.open(configuration={"notes": str(notes)}, controls=[control("all")]) == ""
    worker.run(sample_activity("answer"))
    worker.run({**sample_activity("fail", text="x"), "controls": [control("one", scope="after")]})
    assert notes.read_text().splitlines() == [
        "all configured",
        "all before answer",
        "all after answer: succeeded",
        "all configured",
        "one configured",
        "all before fail",
        "all after fail: failed",
        "one after fail: failed",
    ]


def test_pauses_before_and_after_an_activity_are_honoured(opened):
    done = opened.run({**sample_activity("answer"), "pauses": {"before": 0.3, "after": 0.4}})
    assert done["to"] - done["from"] >= 0.7


@pytest.mark.parametrize(
    ("activity", "problem"),
    [
        (sample_activity("answer", value=1), ""),
        (sample_activity("no_such"), "does not expose a function called 'no_such'"),
        (sample_activity("fail"), "required argument 'text' is missing"),
        (sample_activity("answer", wrong=1), "argument 'wrong' is not part of the function signature"),
        (
            {
                "name": "x",
                "type": "action",
                "provider": {"type": "python", "module": "fails_on_import", "func": "f"},
            },
            "the module 'fails_on_import' cannot be imported: RuntimeError: this module never imports",
        ),
        (
            {"name": "x", "type": "action", "provider": {"type": "process", "path": "no-such"}},
            "'no-such' cannot be found",
        ),
        (program_at("./no-such.sh"), f"'./no-such.sh' cannot be found in {EXTENSIONS}"),
        (program_at("misbehaving.py"), f"on the PATH: write './misbehaving.py' for the file in {EXTENSIONS}"),
        (program_at("./misbehaving.py"), f"'./misbehaving.py' in {EXTENSIONS} is not executable"),
        ({**sample_activity("answer"), "tolerance": {"type": "range", "range": [1]}}, "range"),
        (
            {
                **sample_activity("answer"),
                "controls": [{"name": "c", "provider": {"type": "python", "module": "nowhere"}}],
            },
            f"the module 'nowhere' cannot be imported: No module named 'nowhere' (searched {EXTENSIONS} and",
        ),
    ],
)
def test_activity_is_validated_without_being_run(opened, activity, problem):
    found = opened.check(activity)
    assert problem in found if problem else found == ""


def test_end_request_cancels_running_activities_but_does_not_block_later_activities(opened):
    slow = {opened.ask("run", activity=sample_activity("wait", seconds=100), within_s=200) for _ in range(3)}
    opened.ask("end")
    ended = [opened.hear() for _ in slow]
    assert {a["id"] for a in ended} == slow
    assert {a["status"] for a in ended} == {"unfinished"}
    assert opened.run(sample_activity("answer", value=1))["output"] == 1


def test_run_request_waits_until_the_configuration_has_loaded(program):
    worker = program()
    value = {"type": "probe", "name": "v", "provider": sample_activity("slowly", value=7)["provider"]}
    worker.ask("open", folder=str(EXTENSIONS), configuration={"v": value})
    worker.ask("run", activity=sample_activity("answer", value="${v}"), within_s=9)
    assert worker.hear()["problem"] == ""
    assert worker.hear()["output"] == 7


def test_activity_server_keeps_responding_after_sigint(opened):
    slow = opened.ask("run", activity=sample_activity("wait", seconds=0.5), within_s=9)
    opened.process.send_signal(signal.SIGINT)
    assert opened.hear()["id"] == slow


def test_activities_run_at_low_cpu_priority(opened):
    """With autogroup scheduling, a nice value counts only within its session, so the autogroup is reniced
    too.
    """
    script = "cut -d' ' -f19 /proc/self/stat; cat /proc/self/autogroup 2>/dev/null || echo nice 10"
    shown = {
        "name": "n",
        "type": "action",
        "provider": {"type": "process", "path": "sh", "arguments": ["-c", script]},
    }
    own, session = opened.run(shown)["output"]["stdout"].splitlines()
    assert own == "10"
    assert session.endswith("nice 10")


def test_activities_run_in_the_configured_folder(opened):
    where = {"name": "pwd", "type": "action", "provider": {"type": "process", "path": "pwd"}}
    assert opened.run(where)["output"]["stdout"].strip() == str(EXTENSIONS)


def probe(module: str, func: str, **more: Any) -> dict[str, Any]:
    """A probe that calls a function without arguments."""
    provider = {"type": "python", "module": module, "func": func}
    return {"name": func, "type": "probe", "provider": provider, **more}


def test_side_effects_of_importing_a_module_do_not_affect_activities_from_other_modules(opened):
    thread_on_import, chdir_on_import = probe("thread_on_import", "ask"), probe("chdir_on_import", "where")
    for one in (thread_on_import, chdir_on_import, probe("os", "getcwd")):
        assert opened.check(one) == ""
    for _ in range(3):
        assert opened.run(thread_on_import, within_s=5)["output"] == "done by a thread"
        assert opened.run(chdir_on_import)["output"] == "/"
        assert opened.run(probe("os", "getcwd"))["output"] == str(EXTENSIONS)
        time.sleep(0.2)


def test_probe_module_is_not_imported_again_for_each_run(program, tmp_path):
    note = tmp_path / "imports"
    worker = program(IMPORTS=str(note))
    assert worker.open() == ""
    counts_imports = probe("counts_imports", "parent")
    assert worker.check(counts_imports) == ""
    until = time.monotonic() + 10
    while len(note.read_text()) < 2 and time.monotonic() < until:
        time.sleep(0.02)
    time.sleep(0.2)
    before = note.read_text()
    guards = {worker.run(counts_imports)["output"] for _ in range(3)}
    assert note.read_text() == before
    assert len(guards) == 3, "each is done in a process of its own all the same"


def test_next_probe_succeeds_after_a_probe_has_killed_its_supervisor_process(opened):
    kills = probe("misbehaving", "kill_program")
    assert opened.check(kills) == ""
    assert opened.check(probe("misbehaving", "answer")) == ""
    time.sleep(1)
    assert opened.run(kills)["why"] == "its supervisor process was killed"
    assert opened.run(probe("misbehaving", "answer"))["status"] == "succeeded"


def test_process_that_exceeds_the_output_limit_is_killed_and_reported(opened):
    zeros = {"type": "process", "path": "head", "arguments": ["-c", "60000000", "/dev/zero"]}
    done = opened.run({"name": "zeros", "type": "action", "provider": zeros})
    assert (done["status"], done["why"]) == ("failed", "the program printed more than 10 MB and was killed")


def test_activity_that_exceeds_the_memory_limit_is_killed_and_reported(opened):
    done = opened.run(sample_activity("grow"))
    assert (done["status"], done["why"]) == (
        "failed",
        "its process used more than 500 MB of memory and was killed",
    )


def test_process_provider_timeout_is_enforced(opened):
    sleeps = {"type": "process", "path": "sleep", "arguments": ["300"], "timeout": 0.5}
    done = opened.run({"name": "sleeps", "type": "action", "provider": sleeps})
    assert (done["status"], done["why"]) == ("failed", "process activity took too long to complete")
    assert done["to"] - done["from"] < 5


def test_activities_have_the_maximum_oom_score(opened):
    shell = {"type": "process", "path": "cat", "arguments": ["/proc/self/oom_score_adj"]}
    assert opened.run({"name": "x", "type": "action", "provider": shell})["output"]["stdout"] == "1000\n"


def test_timeout_of_several_years_is_accepted(opened):
    assert opened.run(sample_activity("answer", value=1), within_s=1e8)["output"] == 1


def test_activity_that_forks_produces_only_one_result(opened):
    assert opened.run(sample_activity("twice"))["output"] == "first"


def test_activity_succeeds_even_if_its_supervisor_receives_sigstop(opened):
    assert opened.run(sample_activity("stop_guard"), within_s=5)["status"] == "succeeded"


def test_activity_processes_exit_when_the_server_is_killed_even_if_their_supervisor_is_suspended(
    opened, tmp_path
):
    note = tmp_path / "pids"
    opened.ask("run", activity=sample_activity("cling", note=str(note)), within_s=100)
    until = time.monotonic() + 10
    while not (note.exists() and note.read_text()) and time.monotonic() < until:
        time.sleep(0.02)
    pids = [int(p) for p in note.read_text().split()]
    guard = int(Path(f"/proc/{pids[0]}/stat").read_text().rpartition(")")[2].split()[1])
    os.kill(guard, signal.SIGSTOP)
    opened.process.kill()
    assert all_exit([guard, *pids])
