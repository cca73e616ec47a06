"""A gate with scripted trials confirms a difference, prints it at once, and records what was accepted."""

import json
import sys
from dataclasses import asdict, replace

import pytest

from runner.api.stored_campaign import open_gate
from runner.campaigns.attestation import manifest, verification
from runner.campaigns.gate import state
from runner.campaigns.gate.folder import GateFolder
from runner.campaigns.scheduler import CampaignScheduler
from runner.campaigns.trials import trial_processes
from runner.exporters.notifications import Notices
from tests.runner.campaigns.gate.test_differences import CPU, GATE, LEAK, trial, waiver
from tests.runner.campaigns.test_scheduler import STAND_IN

pytestmark = pytest.mark.long

FOUND = {"periods": CPU, "halves": LEAK, "swapped": LEAK}
ACCEPTING = replace(GATE, accept=(waiver("memory_leak", "", up_to="9 MB/min"),))


@pytest.fixture(scope="module")
def refused(tmp_path_factory):
    """The folder of a gate whose candidate leaks, and what happened in order."""
    out, happened = tmp_path_factory.mktemp("gate"), []
    comparisons = {name: asdict(trial(name, found).comparison) for name, found in FOUND.items()}
    code = STAND_IN.replace('"seed": 1,', f'"seed": 1, "comparison": {comparisons!r}.get(name),')
    (out / "outcomes").write_text(json.dumps({series.name: ["held"] for series in GATE.series}))
    folder = GateFolder.create(out, GATE)
    state.define(folder.path, GATE, None)
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(trial_processes, "child_command", lambda module: [sys.executable, "-c", code])
        CampaignScheduler(
            GATE,
            folder,
            parallel=1,
            note=happened.append,
            on_trial=lambda one: happened.append(one.trial.series),
        ).run()
    return folder, happened


def test_difference_is_confirmed_first_and_printed_once_while_the_gate_goes_on(refused):
    folder, happened = refused
    assert [line.split()[0] for line in happened] == [
        "periods",
        "halves",
        "starting",
        "swapped",
        "FAIL",
        "crash",
    ]
    state.define(folder.path, GATE, None)
    assert state.load(folder.path).decision.answer == "do not launch"


@pytest.mark.filterwarnings("ignore")  # the scripted runs have no scenario
def test_evidence_records_what_was_accepted(refused):
    folder, _ = refused
    state.define(folder.path, ACCEPTING, None)
    data = state.load(folder.path).to_json()
    folder.store(data)
    manifest.write_manifest(folder.path)
    (accepted,) = manifest.read(folder.path)[0].accepted
    assert (data["answer"], accepted.difference, accepted.up_to) == ("launch", "memory_leak", "9 MB/min")
    assert list(open_gate(folder.path).comparisons) == data["comparisons"]
    (notice,) = Notices().of({**data, "event": "gate", "wall": ""})
    assert notice.about["comparisons"] == data["comparisons"]
    assert all(part in notice.text for part in ("1.5.0 against 1.4.2", "CPU 1.0×", accepted.reason))

    def findings():
        return [one.file for one in verification.verify_results(manifest.scan_folder(folder.path), (), [])]

    assert findings() == []
    folder.store({**data, "comparisons": []})
    assert findings() == ["gate.json"]
