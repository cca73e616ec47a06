"""Hashing inputs skips top-level folders, and reports its progress."""

import logging
import os
import threading

import pytest
from typer.testing import CliRunner

from runner.cli.app import app
from runner.engine import input_hashes
from runner.scenario.loader import load


def scenario_in(folder, argument):
    network = f"{{driver: local, nodes: {{count: 1, run: [./node, '{argument}']}}}}"
    (folder / "s.yaml").write_text(f"seatrial: 2\nnetwork: {network}\n")
    return load(folder / "s.yaml").scenario


@pytest.mark.parametrize(
    "path", ["/", "//", "/.", "/usr/..", "//usr", "/usr//", "~", "root", "root/usr", "up"]
)
def test_top_level_folder_is_never_walked(tmp_path, monkeypatch, path):
    (tmp_path / "root").symlink_to("/")
    (tmp_path / "up").symlink_to(tmp_path.parent)
    scenario, walked = scenario_in(tmp_path, path), []
    monkeypatch.setattr(os, "walk", lambda folder: walked.append(folder) or ())
    input_hashes.InputHashes(scenario)
    assert walked == []


def test_slow_hashing_names_the_current_file(tmp_path, monkeypatch):
    (tmp_path / "big").write_text("data")
    named = threading.Event()
    monkeypatch.setattr(input_hashes, "QUIET_S", 0)
    monkeypatch.setattr(input_hashes, "PROGRESS_EVERY_S", 0.01)
    monkeypatch.setattr(input_hashes, "digest", lambda *_, **__: str(named.wait(30)))
    monkeypatch.setattr(
        logging.getLogger("seatrial.progress"), "warning", lambda _, what: "/big" in what and named.set()
    )
    input_hashes.InputHashes(scenario_in(tmp_path, "big"))
    assert named.is_set()


def test_quiet_hides_the_progress(tmp_path):
    for flags in (["-q"], []):
        CliRunner().invoke(app, ["run", str(tmp_path / "missing.yaml"), *flags])
        assert logging.getLogger("seatrial.progress").disabled == bool(flags)
