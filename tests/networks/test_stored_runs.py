"""Judging stored journals of real networks, both broken and healthy."""

import json
import re
import tarfile
from pathlib import Path

import pytest

from runner.cli.main import main

RUNS = Path(__file__).parent / "runs.tar.xz"


@pytest.fixture(autouse=True)
def without_blind_spots(monkeypatch):
    monkeypatch.setattr("runner.judge.blind_spots.analysis.BUDGET", 0)


@pytest.fixture(scope="module")
def runs(tmp_path_factory):
    folder = tmp_path_factory.mktemp("networks")
    for file in (RUNS, RUNS.with_name("cosmos_runs.tar.xz")):
        with tarfile.open(file) as archive:
            archive.extractall(folder)
    return folder


@pytest.mark.parametrize(
    ("name", "reason"),
    [
        # Both pairs have signed too recently to go on, and their chains weigh the same (go-ethereum 18402).
        ("geth-never-agrees", r"differs at height 6: g1, g2 have 9fa6\w+…; g3, g4 have 62b7"),
        ("cometbft-two-geneses", r"conflict in finalized at height 1: v1, v2 have \w+…; w1, w2 have"),
        ("cometbft-rolled-back", r"v3 finalized fell from 8 to 5"),
        ("cometbft-halted", r"during crash: .*v1, v4: finalized did not rise"),
        ("cosmos-broken-migration", r"conflict in state at height 30"),
    ],
)
def test_stored_run_of_a_broken_network_is_violated_with_the_expected_reason(runs, name, reason, capsys):
    code, reasons = judged(runs / name, capsys)
    assert code == 1
    assert re.search(reason, reasons)


@pytest.mark.sampled(1)
@pytest.mark.parametrize("name", ["geth-agrees-again", "cometbft-halves", "cosmos-upgrade"])
def test_stored_run_of_a_healthy_network_holds(runs, name, capsys):
    code, reasons = judged(runs / name, capsys)
    assert code == 0, reasons


def judged(run, capsys):
    """The exit code of 'judge', and its reasons."""
    with pytest.raises(SystemExit) as ended:
        main(["judge", str(run), "--json"])
    return ended.value.code, " ".join(json.loads(capsys.readouterr().out)["reasons"])
