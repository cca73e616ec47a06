"""The examples of docs/verdicts.md show what today's judge prints for recordings of their commands.

To renew ``verdict_examples.tar.xz``, run the page's commands. Pack each run's ``journal.jsonl`` and
``scenario.yaml`` in a folder that is named after its verdict.
"""

import re
import shlex
import tarfile
from pathlib import Path

import pytest
import yaml
from typer.testing import CliRunner

from runner.cli.app import app
from runner.scenario import load

HERE = Path(__file__).parent
PAGE = (HERE.parent / "docs/verdicts.md").read_text()
VERDICTS = ("held", "violated", "inconclusive")


def example(verdict):
    """Return the documented exit code, command and output."""
    section = rf"## {verdict.title()} \(exit code (\d)\).+?```console\n\$ (.+?)\n(.+?)```"
    return re.search(section, PAGE, re.S).groups()


@pytest.fixture(scope="module")
def recordings(tmp_path_factory):
    folder = tmp_path_factory.mktemp("recordings")
    with tarfile.open(HERE / "verdict_examples.tar.xz") as archive:
        archive.extractall(folder)
    return folder


@pytest.mark.parametrize("verdict", VERDICTS)
def test_the_documented_output_is_what_the_judge_prints(verdict, recordings):
    exit_code, _, output = example(verdict)
    result = CliRunner().invoke(
        app, ["judge", str(recordings / verdict)], env={"COLUMNS": "80", "LINES": "24"}
    )
    assert result.exit_code == int(exit_code)
    assert output.partition("Report: ")[0] == result.stdout.partition("Report: ")[0]


@pytest.mark.parametrize("verdict", VERDICTS)
def test_each_recorded_example_run_uses_the_scenario_and_options_shown_in_the_docs(verdict, recordings):
    _, _, file, *options = shlex.split(example(verdict)[1])
    values = dict(zip(options[::2], options[1::2], strict=True))
    documented = load(
        re.search(r"```yaml\n(.+?)```", PAGE, re.S)[1],
        file=file,
        sets=[values["--set"]] if "--set" in values else [],
        params=dict([values["--param"].split("=")]) if "--param" in values else {},
    ).scenario.resolved
    recorded = yaml.safe_load((recordings / verdict / "scenario.yaml").read_text())
    assert documented["network"] == recorded["network"]
    if verdict == "inconclusive":  # recorded in format 1; the excerpt shows only the fault's evidence
        assert [{"at": "1s", **step} for step in documented["timeline"]] == recorded["timeline"]
    else:
        for section in ("seatrial", "timeline", "expect"):
            assert documented.get(section) == recorded.get(section)
