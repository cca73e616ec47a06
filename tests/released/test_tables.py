"""Every released run and campaign opens in the Python API, and agrees with the judge."""

import json
import tarfile

import pytest

import seatrial
from runner.judge.figures.workload_stats import workload_stats
from runner.judge.judge import index_of
from runner.records.journal import Reader
from runner.state.history import History
from tests.released.test_released import HERE, RUNS, stored  # noqa: F401 - a fixture

pytestmark = [pytest.mark.long, pytest.mark.filterwarnings("ignore:.*'brief' ended")]


@pytest.mark.sampled(23)
@pytest.mark.parametrize(("release", "name"), RUNS)
def test_tables_and_graph_of_a_run_from_an_older_release_match_its_journal(stored, release, name):  # noqa: F811
    run = seatrial.open_run(stored / release / "runs" / name)
    assert run.verdict == json.loads((run.folder / "verdict.json").read_text())["verdict"]
    events = list(Reader(run.folder / "journal.jsonl"))
    index, _ = index_of(events)
    history, facts = History(index, frozenset()), run.facts()
    views = [
        v
        for e in events
        if (seen := history.feed(e)) and e["event"] == "sample"
        for v in seen[-1].nodes.values()
    ]
    assert list(facts.node) == [view.name for view in views]
    for view, height in zip(views, facts.get("height", [None] * len(views)), strict=True):
        if view.answers and view.facts.get("height") is not None:
            assert height == view.facts["height"]
    assert list(run.graph()) == [node.name for node in index.nodes]
    for workload, stats in workload_stats(index).items():
        rows = run.requests().groupby("workload").get_group(workload)
        assert (len(rows), rows.latency_ms.count(), rows.lost.sum()) == (
            stats.sent,
            stats.acknowledged,
            stats.lost or 0,
        )


def test_gates_and_sweeps_of_earlier_releases_open_as_tables(tmp_path):
    with tarfile.open(HERE / "655a1e8/campaigns.tar.xz") as archive:
        archive.extractall(tmp_path)
    (folder,) = tmp_path.glob("campaigns/gate/*")
    gate, sweep = seatrial.open_gate(folder), seatrial.open_sweep(tmp_path / "campaigns/sweep")
    assert gate.decision == json.loads((folder / "gate.json").read_text())["answer"]
    for campaign in (gate, sweep):
        assert sorted(campaign.trials().verdict) == sorted(run.verdict for run in campaign.runs) != []
        assert len(campaign.expectations()) == sum(len(run.result.expectations) for run in campaign.runs)
