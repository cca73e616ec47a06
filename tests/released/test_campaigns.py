"""The campaigns that a released version stored still open, verify, resume and serve as baselines."""

import json
import tarfile
from dataclasses import replace

import pytest

from runner.api.searches import SearchResult
from runner.campaigns import resume
from runner.campaigns.explore.continuation import last_trial, read_earlier
from runner.campaigns.explore.search import Search
from runner.campaigns.explore.search_space import SearchSpace
from runner.campaigns.gate import baselines, state
from runner.campaigns.gate.decision import decide
from runner.campaigns.gate.gate_file import read_gate
from tests.ci.marks import full_except
from tests.released.test_released import HERE, RELEASES, called
from tests.runner.campaigns.builders import put
from tests.runner.campaigns.reference_model import KillTrials
from tests.runner.campaigns.scripted_project import Project
from tests.runner.campaigns.test_explore import KILL

pytestmark = pytest.mark.long

SIGNED, INTERRUPTED = (f"{name}/20261225-023957-release" for name in ("gate", "interrupted"))
KINDS = ("gate", "interrupted", "sweep", "explore")
CAMPAIGNS = [
    *(("655a1e8", kind) for kind in (*KINDS, "watch")),
    *((release, kind) for release in RELEASES[2:] for kind in KINDS),
]


def unpack(release, folder):
    with tarfile.open(HERE / release / "campaigns.tar.xz") as archive:
        archive.extractall(folder)
    return folder / "campaigns"


@pytest.fixture
def stored(tmp_path):
    return unpack("655a1e8", tmp_path)


@pytest.mark.parametrize(("release", "kind"), CAMPAIGNS)
def test_summary_and_report_read_the_campaigns_of_each_release(release, kind, tmp_path, capsys):
    stored = unpack(release, tmp_path)
    folder = next((stored / kind).rglob("trials")).parent
    assert called("summary", str(folder), "--json") == 0
    run = json.loads(capsys.readouterr().out)["trials"][0]["run"]
    assert called("report", str(folder), "--out", str(stored / "page.html")) == 0
    assert run in (stored / "page.html").read_text()


@pytest.mark.parametrize("release", ["655a1e8", "7b6cc70a", "30c1310d", "540d88a0", "7b8be64c"])
def test_a_search_continues_in_the_folder_of_each_release_and_keeps_its_findings(release, tmp_path):
    [folder] = (unpack(release, tmp_path) / "explore").iterdir()
    found, trials = [file.read_text() for file in folder.glob("found*.yaml")], last_trial(folder)
    project = Project(tmp_path, lambda: "held")
    search = Search(
        project.scenario(), SearchSpace([KILL], 1), folder, 1, processes=lambda: KillTrials(project)
    )
    search.continue_from(read_earlier(folder, "split"))
    search.run(most=1, within_s=None)
    result = SearchResult(search)
    assert (search.trials, result.data["outcomes"]["held"], result.exit_code) == (
        trials + 1,
        1,
        3 if found else 0,
    )
    assert [file.read_text() for file in folder.glob("earlier-*.yaml")] == found


def test_verify_accepts_an_unmodified_signed_gate_and_lists_files_outside_its_manifest(stored, capsys):
    words = ["verify", str(stored / SIGNED), "--signers", str(stored / "allowed_signers")]
    assert called(*words) == 0
    assert "not covered by the manifest: report.html, trials/*/" in capsys.readouterr().out
    put(stored / SIGNED / "summary.md", "6 of 6", "7 of 7")
    assert called(*words) == 1


def test_stored_signed_gate_can_serve_as_a_baseline_in_another_checkout(stored):
    gate = read_gate(stored / "gate.yaml").gate
    baseline = baselines.read(baselines.locate("last", gate, stored / "gate"))
    assert baselines.warnings(gate, baseline) == []
    same = state.load(stored / SIGNED).history.results
    slow = [replace(r, recoveries={n: replace(t, seconds=5) for n, t in r.recoveries.items()}) for r in same]
    assert [decide(gate, trials, baseline).answer for trials in (same, slow)] == ["launch", "do not launch"]


def test_the_interrupted_gate_resumes_only_if_its_scenario_is_unchanged(stored):
    gate, found = read_gate(stored / "gate.yaml").gate, state.load(stored / INTERRUPTED)
    assert (len(found.history.results), len(found.history.interrupted)) == (2, 1)
    assert resume.changes(gate, stored / INTERRUPTED) == []
    put(stored / "split.yaml", "within: 7s", "within: 70s")
    assert resume.changes(gate, stored / INTERRUPTED) == ["expect.1.within (7s → 70s)"]


def test_a_gate_with_trial_records_can_serve_as_a_baseline(tmp_path):
    stored = unpack("7b6cc70a", tmp_path)
    (folder,) = (stored / "gate").iterdir()
    gate = read_gate(stored / "gate.yaml").gate
    baseline = baselines.read(baselines.locate("last", gate, stored / "gate"))
    assert decide(gate, state.load(folder).history.results, baseline).answer == "launch"


@pytest.mark.parametrize("release", full_except(RELEASES[1:], RELEASES[-1]))
def test_the_signed_gate_of_each_release_keeps_its_decision_and_verifies(release, tmp_path):
    stored = unpack(release, tmp_path)
    (folder,) = (stored / "gate").iterdir()
    assert state.load(folder).decision.answer == json.loads((folder / "gate.json").read_text())["answer"]
    assert called("verify", str(folder), "--signers", str(stored / "allowed_signers")) == 0
