"""The CLI entry point: help imports little, errors take one line, and no traceback is shown."""

import json
import os
import subprocess
import sys

import pytest
import typer.main

from runner import __version__
from runner.cli.app import app, app_with_commands
from runner.cli.main import _expand_home
from runner.cli.shared import console
from runner.records import exit_codes
from tests.runner.cli.valid_scenario import ROOT

pytestmark = pytest.mark.long

HEAVY = {"networkx", "pydantic", "yaml", "rich", "numpy", "kubernetes"}
COMMANDS = (
    *(
        "run",
        "check",
        "plan",
        "schema",
        "init",
        "list",
        "explain",
        "judge",
        "replay",
        "report",
        "explore",
        "verify",
    ),
    *(
        "gate",
        "watch",
        "sweep",
        "summary",
        "up",
        "inject",
        "down",
        "exec",
        "heal",
        "doctor",
        "facts",
        "probe",
        "export",
        "import",
        "dashboard",
    ),
)


def test_help_imports_nothing_heavy(program):
    code = (
        "import atexit, sys, json\n"
        "atexit.register(lambda: print('MODULES', json.dumps(sorted(sys.modules))))\n"
        "from runner.cli.main import main\n"
        "main(['--help'])"
    )
    done = subprocess.run(
        [sys.executable, "-c", code],
        capture_output=True,
        text=True,
        cwd=ROOT,
        env={**os.environ, "TERMINAL_WIDTH": "80"},
        check=False,
    )
    assert done.returncode == 0
    modules = json.loads(done.stdout.split("MODULES", 1)[1])
    assert not HEAVY & {m.split(".")[0] for m in modules}


def test_check_command_imports_no_heavy_modules():
    code = (
        "import atexit, sys\n"
        "heavy = {'networkx', 'rich', 'numpy', 'rustworkx'}\n"
        "atexit.register(lambda: print('HEAVY', *heavy.intersection(sys.modules)))\n"
        "from runner.cli.main import main\n"
        "main(['check', 'scenarios/devnet/first.yaml'])"
    )
    done = subprocess.run([sys.executable, "-c", code], capture_output=True, text=True, cwd=ROOT, check=False)
    assert done.returncode == 0, done.stderr
    assert done.stdout.split("HEAVY", 1)[1].split() == []


def test_the_cli_registers_only_the_invoked_command():
    for name in typer.main.get_command(app).commands:
        assert list(typer.main.get_command(app_with_commands([name])).commands) == [name]
    for names in ([], ["chekc"]):
        assert len(app_with_commands(names).registered_commands) == len(app.registered_commands) > 20


def test_every_command_has_help_with_an_example(call):
    listed = call("--help").output
    for command in COMMANDS:
        assert f"\n  {command} " in listed
        done = call(command, "--help")
        assert done.exit_code == 0
        assert "Examples:" in done.output
        assert f"  seatrial {command}" in done.output
        assert max(map(len, done.output.splitlines())) <= 100
    assert {c.name or c.callback.__name__ for c in app.registered_commands} == set(COMMANDS)


def test_command_summaries_in_help_are_not_truncated(call):
    assert not [line for line in call("--help").output.splitlines()[1:] if line.endswith("...")]


def test_help_begins_with_the_everyday_commands(call):
    first_group = call("--help").output.partition("Everyday commands:\n")[2].partition("\n\n")[0]
    names = [line.split()[0] for line in first_group.splitlines()]
    assert names == ["init", "check", "plan", "probe", "run", "gate"]


def test_version_option_prints_the_version(program):
    assert program("--version").stdout == f"seatrial {__version__}\n"


@pytest.mark.sampled(1)
@pytest.mark.parametrize(
    "arguments", [["nothing"], ["run"], ["run", "good.yaml", "--jobs", "0"], ["check", "--what", "x"]]
)
def test_usage_error_exits_with_2_without_a_traceback(program, arguments):
    done = program(*arguments)
    assert done.returncode == 2
    assert "Error:" in done.stderr
    assert "Traceback" not in done.stderr


def test_tilde_after_an_equals_sign_is_expanded(program, folder, monkeypatch):
    """The shell does not expand a tilde in this position."""
    monkeypatch.setenv("HOME", str(folder / "home"))
    (folder / "home").mkdir()
    assert program("plan", "good.yaml", "--svg=~/plan.svg").returncode == 0
    assert (folder / "home" / "plan.svg").exists()
    assert not (folder / "~").exists()


def test_tilde_is_not_expanded_in_the_arguments_of_an_exec_command(monkeypatch):
    monkeypatch.setenv("HOME", "/home/me")
    arguments = ["exec", "--run=~/runs/1", "n1", "tar", "--file=~/x", "--", "ls", "--run=~/y"]
    assert _expand_home(arguments) == ["exec", "--run=/home/me/runs/1", *arguments[2:]]


def test_unexpected_exception_prints_one_line_unless_debug_mode_is_on(program):
    code = (
        "from runner.cli import main\n"
        "import runner.scenario\n"
        "def broken(*a, **k): raise RuntimeError('over\\x1b[2Jboard')\n"
        "runner.scenario.load = broken\n"
        "main.main(['check', 'good.yaml'])"
    )
    command = [sys.executable, "-c", code]
    env = {**os.environ, "PYTHONPATH": str(ROOT)}
    quiet = subprocess.run(command, capture_output=True, text=True, env=env, check=False)
    assert quiet.returncode == 4
    assert quiet.stderr == (
        "seatrial: RuntimeError: over[2Jboard (internal error; set SEATRIAL_DEBUG=1 for a traceback)\n"
    )
    loud = subprocess.run(
        command, capture_output=True, text=True, env={**env, "SEATRIAL_DEBUG": "1"}, check=False
    )
    assert loud.returncode == 4
    assert "Traceback" in loud.stderr


@pytest.mark.sampled(1)
@pytest.mark.parametrize("arguments", [("explain",), ("schema",), ("--help",)])
def test_broken_stdout_pipe_prints_no_error(program, folder, arguments):
    reading, writing = os.pipe()
    os.close(reading)
    child = subprocess.run(
        [sys.executable, "-m", "runner.cli.main", *arguments],
        stdout=writing,
        stderr=subprocess.PIPE,
        text=True,
        env={**os.environ, "PYTHONPATH": str(ROOT)},
        check=False,
    )
    os.close(writing)
    assert child.stderr == ""


def command_line(*arguments):
    return [sys.executable, "-m", "runner.cli.main", *arguments]


def test_closed_standard_streams_do_not_change_the_exit_code(program, folder):
    env = {**os.environ, "PYTHONPATH": str(ROOT)}
    closing = ["sh", "-c", 'exec "$@" <&- >&- 2>&-', "sh"]
    assert subprocess.run([*closing, *command_line("explain")], env=env, check=False).returncode == 0
    assert (
        subprocess.run([*closing, *command_line("explain", "nosuch")], env=env, check=False).returncode == 2
    )


@pytest.mark.skipif(not os.path.exists("/dev/full"), reason="there is no /dev/full")
def test_unwritable_stdout_gives_a_one_line_error(program, folder):
    with open("/dev/full", "w") as full:
        child = subprocess.run(
            command_line("explain"),
            stdout=full,
            stderr=subprocess.PIPE,
            text=True,
            env={**os.environ, "PYTHONPATH": str(ROOT)},
            check=False,
        )
    assert child.stderr == "seatrial: standard output cannot be written: No space left on device\n"
    assert child.returncode == 4


def test_combining_exit_codes_returns_the_most_severe_one():
    assert exit_codes.worst([0, 3, 1, 4, 5]) == 5
    assert exit_codes.worst([0, 3, 1, 4]) == 4
    assert exit_codes.worst([0, 3, 1]) == 1
    assert exit_codes.worst([0, 3]) == 3
    assert exit_codes.worst([0, 0]) == 0
    assert exit_codes.worst([2, 2]) == 2
    assert exit_codes.worst([2, 0]) == 4
    assert exit_codes.worst([-9]) == 4


@pytest.mark.parametrize(
    ("environment", "requested", "coloured"),
    [({}, True, True), ({"NO_COLOR": "1"}, True, False), ({"TERM": "dumb"}, True, False), ({}, False, False)],
)
def test_colour_output_depends_on_the_environment_the_terminal_type_and_the_colour_option(
    monkeypatch, environment, requested, coloured
):
    monkeypatch.setenv("TERM", "xterm")
    monkeypatch.delenv("NO_COLOR", raising=False)
    for name, value in environment.items():
        monkeypatch.setenv(name, value)

    class Terminal:
        def isatty(self):
            return True

    assert console.paint(Terminal(), wanted=requested).on is coloured


def test_printing_unencodable_text_to_a_broken_pipe_raises_no_error(monkeypatch):
    reader, writer = os.pipe()
    os.close(reader)
    with open(writer, "w", encoding="ascii") as stream:
        monkeypatch.setattr(sys, "stdout", stream)
        console.out("n1 → n2")
        assert console.flush(stream)


def test_output_has_no_colours_when_not_on_a_terminal(call):
    assert "\x1b" not in call("explain").output


def test_user_modules_named_runner_or_faults_do_not_shadow_seatrial(tmp_path):
    """The same is true in the subprocesses that the command starts."""
    (tmp_path / "runner.py").write_text("raise SystemExit(1)\n")
    (tmp_path / "faults").mkdir()
    (tmp_path / "faults" / "__init__.py").write_text("raise SystemExit(1)\n")
    env = {**os.environ, "PYTHONPATH": os.pathsep.join([str(tmp_path), str(ROOT)])}
    child = (
        "import os, sys, seatrial; seatrial.__version__; "
        "os.execv(sys.executable, [sys.executable, *sys.argv[1:]])"
    )
    for arguments in (["-m", "seatrial"], ["-c", child, "-m", "runner.cli.main"]):
        argv = [sys.executable, *arguments, "--version"]
        done = subprocess.run(argv, cwd="/", env=env, capture_output=True, text=True, check=False)
        assert (done.returncode, done.stdout[:9]) == (0, "seatrial "), done
