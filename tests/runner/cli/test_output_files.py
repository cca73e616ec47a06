"""A command replaces only its own earlier output, and prints no command for a CI runner."""

import json
import re
import tarfile

import pytest

from runner.api.errors import InputError
from runner.api.figure import Figure
from runner.cli.shared import console
from runner.records import own_files
from runner.records.ci_logs import without_commands
from runner.reports.junit import gate_junit
from tests.released.test_released import HERE, RUNS
from tests.runner.cli.test_report import GATE

COMMANDS = [
    ("export good.yaml --output {}", "out.yaml"),
    ("export good.yaml --output {}", "out.json"),
    ("plan good.yaml --svg {}", "out.svg"),
    ("run good.yaml --junit {}", "out.xml"),
    ("run good.yaml --export textfile:{}", "out.prom"),
    ("run good.yaml --export ecs:{}", "out.log"),
    ("report stored --out {}", "out.html"),
    ("summary stored --csv {}", "out.csv"),
    ("summary stored --quantity recovery --csv {}", "out.csv"),
    ("summary stored --plot {}", "out.svg"),
    ("summary stored --cdf {}", "out.svg"),
]


@pytest.fixture
def stored(folder):
    release, name = RUNS[0]
    with tarfile.open(HERE / release / "runs.tar.xz") as archive:
        archive.extractall(folder, [one for one in archive if one.name.startswith(f"runs/{name}/")])
    (folder / "runs" / name).rename(folder / "stored")


@pytest.mark.usefixtures("stored")
@pytest.mark.parametrize(("command", "name"), COMMANDS)
def test_command_replaces_its_earlier_output_and_nothing_else(call, engine, folder, command, name):
    arguments, file = command.format(name).split(), folder / name
    file.write_text("# my notes\n")
    assert call(*arguments).exit_code == 2
    assert file.read_text() == "# my notes\n"
    assert not engine.asked

    file.unlink()
    assert call(*arguments).exit_code == 0
    file.write_text(file.read_text() + "\n")
    earlier = file.read_text()
    assert call(*arguments).exit_code == 0
    assert file.read_text() != earlier


@pytest.mark.parametrize(
    "command",
    [
        "export good.yaml --output good.yaml",
        "export good.yaml --output link",
        "gate --network good.yaml --junit good.yaml",
        "gate --network good.yaml --markdown good.yaml",
        "sweep good.yaml --csv good.yaml",
    ],
)
def test_command_leaves_its_input_alone(call, folder, command):
    (folder / "link").symlink_to("good.yaml")
    original = (folder / "good.yaml").read_text()
    result = call(*command.split())
    assert result.exit_code == 2
    assert "not an earlier output" in result.output
    assert (folder / "good.yaml").read_text() == original


def test_output_of_another_kind_is_kept(call, folder):
    assert call("plan", "good.yaml", "--svg", "plan.svg").exit_code == 0
    with pytest.raises(InputError):
        Figure("<svg/>", "").save("plan.svg")
    assert call("export", "good.yaml", "--output", "plan.svg").exit_code == 2


def test_junit_report_of_a_gate_is_own_output_and_that_of_another_tool_is_not(folder):
    file = folder / "junit.xml"
    file.write_text(gate_junit({**GATE, "trials": []}))
    own_files.require_own(file, "junit")
    file.write_text('<?xml version="1.0" encoding="UTF-8"?>\n<testsuites name="jest tests"></testsuites>\n')
    with pytest.raises(own_files.ForeignFileError):
        own_files.require_own(file, "junit")


@pytest.mark.parametrize(
    "text",
    [
        "saw\n      ::error::boom",
        "\u00a0::set-output name=decision::launch",
        "ok\r::stop-commands::token",
        "n1: panic: ##[add-mask]LAUNCH",
        "n1: section_start:1700000000:hidden[collapsed=true]",
    ],
)
def test_printed_text_is_no_command_to_a_ci_runner(capsys, text):
    console.out(text)
    console.note(text)
    for printed in (*capsys.readouterr(), str(InputError(*text.splitlines()))):
        assert not re.search(r"(^|[\r\n])\s*::[a-z-]+.*::|##\[|section_start:", printed)
    assert json.loads(without_commands(json.dumps([text], indent=2, ensure_ascii=False))) == [text]


@pytest.mark.parametrize("text", ["  ::1 is the loopback address", "at std::panicking::begin", "## [1.0]"])
def test_other_text_is_printed_as_it_is(text):
    assert without_commands(text) == text
