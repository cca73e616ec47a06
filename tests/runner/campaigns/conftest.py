"""Fixtures: a gate of stored runs with its manifest, and the command that verifies it."""

import shutil
import tarfile

import pytest

from runner.campaigns.attestation import manifest
from runner.campaigns.gate.decision import decide
from runner.campaigns.gate.folder import GateFolder
from runner.campaigns.model import GateTrial
from runner.campaigns.trials.trial_results import read_result
from runner.cli.main import main
from runner.scenario.portable.dispensable_steps import WHY_HOST_CANNOT
from tests.released.test_released import HERE
from tests.runner.campaigns.builders import BAD, GOOD, gate


@pytest.fixture(autouse=True)
def capable_host(monkeypatch):
    """Plan the same faults with and without root."""
    for kind in WHY_HOST_CANNOT:
        monkeypatch.setitem(WHY_HOST_CANNOT, kind, str)


@pytest.fixture(scope="module")
def stored_gate(tmp_path_factory):
    """A gate of two runs, one of them violated, which may be."""
    folder = tmp_path_factory.mktemp("gate")
    with tarfile.open(HERE / "87fb3c1" / "runs.tar.xz") as archive:
        names = {f"runs/{run.split('/')[1]}": run for run in (GOOD, BAD)}
        inside = [m for m in archive.getmembers() if m.name.rpartition("/")[0] in names]
        archive.extractall(folder, inside)
    (folder / "runs").rename(folder / "trials")
    definition = gate("good", "bad", held="1/2")
    runs = {"good": GOOD, "bad": BAD}
    results = [read_result(GateTrial(name, 1), folder / run) for name, run in runs.items()]
    GateFolder(folder).write(definition, decide(definition, results), results, is_over=True)
    (folder / "summary.md").write_text("do not launch")
    manifest.write_manifest(folder)
    return folder


@pytest.fixture
def folder(stored_gate, tmp_path):
    return shutil.copytree(stored_gate, tmp_path / "gate")


@pytest.fixture
def verify(capsys):
    """Run the command, and return its exit code and output lines."""

    def call(*words):
        capsys.readouterr()
        with pytest.raises(SystemExit) as ended:
            main(["verify", *map(str, words)])
        captured = capsys.readouterr()
        return ended.value.code, (captured.out + captured.err).splitlines()

    return call
