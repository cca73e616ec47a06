"""Reports explain a violation: its time, nodes, chart, requests, panic and hashes."""

import json
from html import unescape

import pytest

from runner.judge.judge import index_of, judge
from runner.reports.formatting import format_duration
from runner.reports.html.provenance import is_control
from runner.reports.html.request_histories import Anomalies
from runner.reports.html.run import render_run_report
from runner.reports.html.timeline import failure_time
from runner.reports.run_summary import summary
from tests.builders.journals import Journal, World, chain, expect, names, scenario
from tests.builders.workload_events import Load
from tests.runner.reports.test_html_report import data_of, value


def report(journal, *expectations, edit=lambda row: None):
    given, events = scenario(*expectations), journal.events()
    verdict = judge(given, events).to_json()
    for row in verdict["expectations"]:
        edit(row)
    page = render_run_report(given, events, verdict, "runs/x")
    return unescape(page), data_of(page), " ".join(summary(verdict, directory="runs/x").split())


def lagging():
    return Journal(
        World(names(4), facts=lambda t, node: chain(min(t, 20) if node == "n3" else t)), until=40.0
    )


def test_violations_are_sorted_by_time_and_show_the_failed_fact_and_its_bound():
    late, early = expect("always", "synced", "lag <= 9"), expect("always", {"agree": "head"}, name="heads")
    _, data, _ = report(lagging(), late, early)
    first, second = data["violations"]
    assert first["nodes"] == second["nodes"] == ["n3"]
    assert (first["charts"][0]["track"], first["charts"][0]["lag"]) == ("height", 1)
    assert (second["charts"][0]["track"], second["charts"][0]["bound"]) == ("lag", 9)
    at = data["times"].index(second["at"])
    assert [value(data, "lag", node, at) for node in names(4)] == [0, 0, 10, 0]


@pytest.mark.parametrize("predicate", ["no_conflict", "agree"])
def test_hashes_with_a_common_prefix_are_shown_where_they_differ(predicate):
    def facts(t, node):
        return chain(t, "0" * 20 + ("abcd" if node == "n2" else "ef12"), since=20)

    journal = Journal(World(names(3), facts=facts), until=30.0)
    _, data, terminal = report(journal, expect("always", {predicate: "finalized"}))
    assert "n1 n3 00000000…0000ef12 n2 00000000…0000abcd" in terminal
    (violation,) = data["violations"]
    at = data["times"].index(violation["at"])
    assert value(data, violation["charts"][0]["track"], "n2", at).endswith("abcd0020")


@pytest.mark.parametrize("condition", ["no_crash", "lag <= 9"])
def test_a_panic_is_quoted_once_and_in_full(condition):
    panic = "panic: " + "index out of range " * 15 + "[3]"
    journal = lagging().add("exited", 35.0, node="n3", pid=1, code=2, expected=False, text=panic)
    _, data, terminal = report(journal, expect("always", condition))
    assert terminal.count(f"(exit code 2): {panic}") == 1
    assert data["logs"]["lines"][0][4] == panic
    assert data["states"][int(value(data, "state", "n3", len(data["times"])))] == "crashed"


def test_report_shows_the_request_history_of_a_lost_write():
    journal = Journal(World(names(3)), until=40.0).split(15, 25, [["n1", "n2"], ["n3"]])
    load = Load(names(3), until=38.0, stored=lambda reader, node, number, due: reader != "n3" or number != 7)
    page, data, _ = report(load.write(journal), expect("always", "nothing_lost"))
    (violation,) = data["violations"]
    assert violation["nodes"] == ["n3"]
    assert value(data, violation["charts"][0]["track"], "n3", len(data["times"])) == 3
    for step in ("sent to n2", "fault split ended", "final read-back: missing at n3; present at n1 n2"):
        assert step in page


@pytest.mark.parametrize(("healed", "last"), [(None, (3.0, "completed")), (True, (20.0, "ended"))])
def test_an_upgrade_that_stays_does_not_end_in_the_history_of_a_request(healed, last):
    span = {"started_s": 2.0, "effective_s": 3.0, "ended_s": 20.0}
    fault = {"name": "canary", "kind": "upgrade", "targets": ["n1"], "healed": healed, "intervals": [span]}
    index, _ = index_of(losing().events())
    steps = Anomalies(index.loads["payments"], "lost").histories([fault], index.start)[0]["steps"]
    assert [(at, text.split()[2]) for at, text in steps if "canary" in text] == [(2.0, "began"), last]


def test_the_timeline_dates_a_failure_by_its_main_cause():
    cause = {"condition": "no_crash", "at_s": 2.0, "seen": [{"nodes": ["n1"], "text": "exited"}]}
    assert failure_time({"phase": "always", "failed_s": 5.0, "causes": [cause]}, 9.0) == 2.0


def test_a_card_marks_only_the_failing_nodes():
    def edit(row):
        for cause in row["causes"]:
            cause["seen"] = [{"nodes": [node], "text": "height at 20"} for node in ("n3", "n1")]

    page, _, _ = report(lagging(), expect("always", "lag <= 9"), edit=edit)
    assert '<b>n3</b> height at 20</li><li><b class="other">n1</b>' in page


@pytest.mark.parametrize("role", ["previous", "candidate"])
def test_a_trial_is_a_control_if_its_gate_recorded_it_as_one(tmp_path, role):
    (tmp_path / "attempts").mkdir()
    (tmp_path / "attempts/00001.json").write_text(json.dumps({"run": "a-previous", "trial": {"role": role}}))
    assert is_control(tmp_path / "trials/a-previous") == (role == "previous")


def test_the_report_shows_the_request_history_of_a_stale_read():
    journal = Load(names(2), until=38.0).write(Journal(World(names(2)), until=40.0))
    journal.add("read", 30.0, load="payments", node="n1", there={"1": "0-11"}, missing={"1": "400"})
    page, data, _ = report(journal, expect("always", "no_stale_read"))
    assert data["violations"][0]["nodes"] == ["n1"]
    assert "sent to n2" in page
    assert "read at n1: not found" in page


def test_the_header_names_the_program_under_test():
    journal = lagging().add("programs", 1.0, programs=[{"group": "full", "program": "/opt/geth"}])
    assert "<dt>programs</dt><dd>geth</dd>" in report(journal)[0]


def forked():
    return Journal(
        World(names(3), facts=lambda t, node: chain(t, "b" if node == "n2" else "a", since=20)), 30.0
    )


def losing():
    load = Load(names(3), until=38.0, stored=lambda reader, node, number, due: reader != "n3" or number != 7)
    return load.write(Journal(World(names(3)), until=40.0))


def crashing():
    return lagging().add("exited", 35.0, node="n3", pid=1, code=2, expected=False)


@pytest.mark.parametrize(
    ("journal", "conditions", "track"),
    [
        (lagging, ["synced", "lag <= 9"], "lag"),
        (forked, ["synced", {"no_conflict": "finalized"}], "hash:finalized"),
        (forked, ["synced", {"agree": "head"}], "hash:head"),
        (losing, ["synced", "nothing_lost"], "lost:payments"),
        (crashing, ["synced", "no_crash"], "state"),
    ],
)
def test_the_charts_do_not_depend_on_the_wording_of_a_reason(journal, conditions, track):
    def violations(edit):
        return report(journal(), expect("always", *conditions), edit=edit)[1]["violations"]

    reworded = violations(lambda row: row.update(reason="reworded"))
    assert reworded == violations(lambda row: None)
    assert reworded[0]["charts"][0]["track"] == track


def test_a_report_opens_on_the_most_serious_failure_and_gives_the_duration_of_the_run():
    journal = forked().add("exited", 10.0, node="n3", pid=1, code=2, expected=False)
    slow, crash = expect("always", "height < 5", name="slow"), expect("always", "no_crash", name="crash")
    fork = expect("always", "no_crash", {"no_conflict": "finalized"}, name="fork")
    page, data, terminal = report(journal, slow, crash, fork)
    assert [one["charts"][0]["track"] for one in data["violations"]] == ["hash:finalized", "state", "height"]
    assert terminal.index("FAIL fork") < terminal.index("FAIL crash") < terminal.index("FAIL slow")
    assert "warning:" not in (terminal + page).lower()
    assert f"<dt>duration</dt><dd>{format_duration(max(e['t'] for e in journal.events()))}<" in page


def test_old_verdict_without_typed_causes_is_explained_from_its_reason_text():
    def released(row):
        del row["causes"], row["failed_s"]
        row["reason"] = "at 21.5 s: conflict in finalized at height 20: n1, n3 have a; n2 has b"

    expectation = expect("always", "synced", {"no_conflict": "finalized"})
    (violation,) = report(forked(), expectation, edit=released)[1]["violations"]
    assert (violation["at"], violation["charts"][0]["track"]) == (21.5, "hash:finalized")
