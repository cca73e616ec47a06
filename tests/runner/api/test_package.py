"""The ``seatrial`` package and its pytest plug-in, without a network."""

import os
import re
import subprocess
import sys
from pathlib import Path

import pytest

import seatrial

SCENARIO = "seatrial: 2\nnetwork: {driver: local, nodes: {count: 2, use: devnet}}\n"


def test_every_public_name_resolves_and_is_typed():
    typed = re.findall(r"import (\w+) as \1$", Path(seatrial.__file__).read_text(), re.M)
    assert sorted(typed) == sorted(seatrial.__all__)
    assert all(getattr(seatrial, name) for name in typed)


@pytest.mark.parametrize(
    "options",
    [{"seed": "7"}, {"timeout": -1}, {"lease": 0.1}, {"params": ["a=1"]}, {"params": {"a": object()}}],
)
def test_run_raises_an_input_error_for_invalid_options(options):
    with pytest.raises(seatrial.InputError, match=f"{next(iter(options))}|invalid value"):
        seatrial.run("none.yaml", **options)


def test_running_external_programs_requires_allow_exec(tmp_path):
    file = tmp_path / "s.yaml"
    file.write_text(SCENARIO + "timeline: [{at: 1s, activity: {provider: {type: process, path: 'true'}}}]")
    with pytest.raises(seatrial.InputError, match=r"s\.yaml:3:.*allow_exec=True"):
        seatrial.run(file, out=tmp_path)


def test_the_pytest_plugin_neither_imports_the_runner_nor_collects_scenarios_by_default(tmp_path):
    files = {
        "valid.yaml": SCENARIO,
        "invalid.yml": "seatrial: 2\nnetwork: [",
        "gate.yaml": "seatrial: 2\ngate: {}\n",
        "compose.yaml": "services: {}\n",
        "test_own.py": "import sys\ndef test(): assert not {'runner', 'faults', 'pandas'} & set(sys.modules)",
    }
    for name, text in files.items():
        (tmp_path / name).write_text(text)

    def run(*arguments):
        command = [sys.executable, "-m", "pytest", "-q", "-p", "seatrial.pytest_plugin", *arguments]
        env = {**os.environ, "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1", "PYTEST_ADDOPTS": ""}
        return subprocess.check_output(command, cwd=tmp_path, env=env, text=True)

    assert "1 passed" in run()
    assert re.findall(r"::(\w+)", run("--seatrial", "--collect-only", "-m", "seatrial")) == [
        "invalid",
        "valid",
    ]
