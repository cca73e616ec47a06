"""Old journals are upgraded as they are read. Current journals are never matched against wording."""

import copy
import json
from pathlib import Path

import pytest

from runner.engine.journal_entries import header
from runner.judge.judge import judge
from runner.networks.drivers import nodes_of
from runner.plan.planner import make
from runner.records.cause import Cause
from runner.records.journal import JournalError, Reader
from runner.records.migration import journals, verdicts
from runner.scenario import load

ROOT = Path(__file__).parents[3]
OLD = {"t": 0.0, "event": "run", "schema": 0}
SCENARIO = load("seatrial: 1\nnetwork: {driver: local, nodes: {count: 1, use: devnet}}").scenario
WHOLE, APART = ({"blocks": [["n1"], ["n2"]], "cut": cut} for cut in ([], [[0, 1]]))
SCAN = {"t": 4.0, "event": "sweep", "at": 3.9, "reach": WHOLE}
STOP_FAILED = "n1 might be restarted by its supervisor, because its stop command failed: exit code 1"


def failing(why, **more):
    return {"nodes": {"n1": {"answers": False, "why": why, **more}, "n2": {"answers": True}}}


def outcomes(**more):
    return {"nodes": {"n1": {"unknown": {"status 503": "0-2", "timeout": "3"}, **more}}}


CASES = [
    ("sample", failing("status 500"), failing("status 500", response="error")),
    ("sample", failing("too large"), failing("too large", answers=None)),
    ("sample", {"reach": APART, "swept": 3.9}, {"swept": 9.0 - journals.BEATS_S}),
    ("load", outcomes(), outcomes(causes={"error_response": "0-2"})),
    ("problem", {"node": "n1", "text": STOP_FAILED}, {"command": "stop"}),
    ("end", {"why": "error", "detail": "n1 ended before it was ready"}, {"cause": "node_exited"}),
]


def read(tmp_path, *events):
    (tmp_path / "journal.jsonl").write_text("".join(json.dumps(event) + "\n" for event in events))
    return list(Reader(tmp_path / "journal.jsonl"))


@pytest.mark.parametrize(("kind", "fields", "changes"), CASES)
def test_the_reader_migrates_only_journals_of_an_older_revision(tmp_path, kind, fields, changes):
    event = {"t": 9.0, "event": kind, **fields}
    assert read(tmp_path, OLD, SCAN, event) == [OLD, SCAN, event | changes]
    assert read(tmp_path, OLD | {"revision": journals.REVISION}, SCAN, event)[-1] == event


@pytest.mark.parametrize(("kind", "fields", "changes"), CASES)
def test_journal_migration_is_idempotent_and_leaves_its_input_unchanged(kind, fields, changes):
    events = [OLD, SCAN, {"t": 9.0, "event": kind, **fields}]
    before, once = copy.deepcopy(events), list(journals.upgrade(events))
    assert (events, list(journals.upgrade(once))) == (before, once)


def test_a_new_journal_header_has_the_current_format_revision():
    nodes = nodes_of(SCENARIO.network)
    assert header(make(SCENARIO, nodes, seed=1), nodes, "run")["revision"] == journals.REVISION


@pytest.mark.parametrize("event", [7, {"t": 1, "event": "sweep"}, {"t": 1, "event": "sample", "nodes": [1]}])
def test_the_judge_reports_a_damaged_old_event(event):
    with pytest.raises(JournalError, match="event 2"):
        judge(SCENARIO, [OLD, event])


def test_migration_derives_the_time_and_cause_of_an_old_violation_from_its_reason():
    row = {"verdict": "violated", "reason": "at 12.5 s: finalized differs at height 7"}
    current = {**row, "causes": [], "failed_s": 3.0}
    found = verdicts.upgrade({"expectations": [row, current]}, lambda _: [Cause("agree", "finalized")], {})
    old, new = found["expectations"]
    assert (old["failed_s"], new) == (12.5, current)
    assert Cause.from_json(*old["causes"]) == Cause("agree", "finalized", kind="fork", height=7)


def test_the_judge_predicates_and_tables_do_not_import_the_migration_package():
    files = [
        file for name in ("judge", "predicates", "tables") for file in ROOT.glob(f"runner/{name}/**/*.py")
    ]
    assert [file.name for file in files if "records.migration" in file.read_text()] == []


def test_an_old_sample_lasted_until_a_start_that_was_journaled_ahead_of_it():
    started = {"t": 5.2, "event": "started", "node": "n1", "why": "restart"}
    sample = {"t": 5.0, "event": "sample", "nodes": {}}
    *_, overlapping, later = journals.upgrade([OLD | {"revision": 1}, started, sample, sample | {"t": 5.5}])
    assert (overlapping["answered_s"]["n1"] > 0.2, "answered_s" in later) == (True, False)
