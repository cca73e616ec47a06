"""Verification of upgrades and churn: started and reported versions, and nodes that leave or join."""

from dataclasses import replace

import pytest

from runner.judge.judge import judge
from runner.judge.windows.window_bounds import frames_of
from runner.networks.description import Group, Version
from runner.records.journal import Reader, Writer
from runner.scenario.model import Network
from runner.state.history import History
from runner.state.index import JournalIndex
from runner.verification.fault_verification import prove
from tests.builders.journals import Journal, World, chain, expect, names, scenario

N = names(4)
V2 = {"versions": {"n1": "v2"}}


def world_with_versions(*changes):
    """A network in which n1 reports versions: (from when, which)."""

    def facts(t, node):
        versions = [v for since, v in changes if t >= since]
        return {**chain(t), "version": versions[-1]} if node == "n1" and versions else chain(t)

    return World(list(N), facts)


def upgraded(end=20.0, world=None, until=30.0, stays=False, commanded=V2):
    journal = Journal(world or World(list(N)), until=until)
    spans = [[10.0, None if stays else end, ["n1"]]]
    journal.step("up", "upgrade", 10.0, end, targets=["n1"], claims=("version",), spans=spans)
    for node in N:
        journal.add("started", 0.5, node=node, pid=3, why="first", version="v1")
    journal.model(10.0, commanded)
    return journal if stays else journal.model(end, {})


def started(journal, t, version, node="n1"):
    return journal.add("started", t, node=node, pid=9, why="upgrade", version=version)


def fault(journal, name="up"):
    verdict = judge(scenario(), journal.events())
    return next(f for f in verdict.faults if f.name == name), verdict


def test_upgrade_and_rollback_are_verified_when_the_node_starts_with_each_version():
    found, verdict = fault(started(started(upgraded(), 10.3, "v2"), 20.4, "v1"))
    assert (found.effective, found.healed, verdict.exit_code) == (True, True, 0)
    assert [(e.what, e.expected, e.seen) for e in found.evidence] == [("programs", "v2", "n1: started as v2")]
    interval = found.intervals[0]
    assert interval.effective_s == pytest.approx(5.3)
    assert interval.healed_s == pytest.approx(15.4)
    assert interval.leaked_s == pytest.approx(0.3)


def test_upgrade_is_unverified_without_a_start_of_the_target_version():
    found, verdict = fault(started(upgraded(), 20.4, "v1"))
    assert found.effective is None
    assert found.reason == "the agent did not report that n1 was started as v2"
    assert verdict.exit_code == 3
    assert fault(started(upgraded(), 10.3, "v3"))[0].effective is None


@pytest.mark.parametrize(("done_at", "verdict"), [(49.0, "held"), (12.0, "violated")])
def test_downtime_during_a_slow_container_replacement_is_excused_but_a_slow_start_is_not(done_at, verdict):
    world = World(list(N), lambda t, node: "refused" if node == "n1" and 10 < t < 51 else chain(t))
    journal = started(upgraded(10.0, world, until=60.0, stays=True), done_at + 1, "v2")
    for t, done in ((10.2, False), (done_at, True)):
        journal.add("replace", t, node="n1", version="v2", wipe=False, done=done)
    assert judge(scenario(expect("always", "up")), journal.events()).expectations[0].verdict == verdict


def test_start_of_another_version_during_the_upgrade_disproves_it():
    found, _ = fault(started(started(started(upgraded(), 10.3, "v2"), 14.0, "v1"), 20.4, "v1"))
    assert found.effective is False
    assert "n1 was started as v1 at 9.00 s while 'up' was active" in found.reason


def test_node_that_is_not_rolled_back_is_not_healed():
    found, verdict = fault(started(upgraded(), 10.3, "v2"))
    assert (found.effective, found.healed, verdict.exit_code) == (True, False, 5)
    assert "did not report the rollback" in found.reason
    found, _ = fault(started(upgraded(end=29.5), 10.3, "v2"))
    assert found.healed is None


def test_node_that_is_still_stopping_does_not_disprove_its_rollback():
    journal = started(upgraded(), 10.3, "v2").add("stopping", 20.01, node="n1", signal="term", timeout_s=60)
    found, verdict = fault(journal)
    assert (found.healed, verdict.exit_code != 5) == (None, True)


def test_version_reported_by_the_node_confirms_the_upgrade():
    world = world_with_versions((0.0, "v1"), (10.8, "v2"), (20.8, "v1"))
    found, _ = fault(started(started(upgraded(world=world), 10.3, "v2"), 20.4, "v1"))
    assert found.effective is True
    assert found.evidence[-1].seen == "n1: v2"


def test_node_still_reporting_the_old_version_disproves_the_upgrade():
    found, verdict = fault(
        started(started(upgraded(world=world_with_versions((0.0, "v1"))), 10.3, "v2"), 20.4, "v1")
    )
    assert found.effective is False
    assert found.reason == "version that n1 reports: n1 still reports version v1"
    assert verdict.exit_code == 3


def test_node_that_still_reports_the_old_version_is_also_detected_in_a_journal_read_from_disk(tmp_path):
    made = started(started(upgraded(world=world_with_versions((0.0, "v1"))), 10.3, "v2"), 20.4, "v1")
    with Writer(tmp_path / "j") as journal:
        for event in made.events():
            journal.write(event)
    found = judge(scenario(), Reader(tmp_path / "j"))
    assert "n1 still reports version v1" in found.faults[0].reason
    assert found == judge(scenario(), made.events())


def test_upgrade_is_verified_by_any_version_change_if_the_node_uses_its_own_version_names():
    def trial(now):
        world = world_with_versions((0.0, "0.38.2"), (10.8, now), (20.8, "0.38.2"))
        return fault(started(started(upgraded(world=world), 10.3, "v2"), 20.4, "v1"))[0]

    assert trial("1.0.0").effective is True
    assert trial("0.38.2").effective is False


@pytest.mark.parametrize("config_only", [False, True])
def test_only_a_change_of_configuration_may_leave_the_reported_version_unchanged(config_only):
    journal = started(started(upgraded(world=world_with_versions((0.0, "7.1"))), 10.3, "v2"), 20.4, "v1")
    group = Group("nodes", tuple(N), versions={"v2": Version(config_only=config_only)})
    verdict = judge(replace(scenario(), network=Network("local", (group,))), journal.events())
    assert verdict.faults[0].effective is config_only


@pytest.mark.parametrize(
    ("row", "is_effective"),
    [
        ({"sha256": "b", "native": True}, True),
        ({"sha256": "a", "native": True}, False),
        ({"sha256": "b"}, False),  # a script may still start the old program
        ({"sha256": None, "native": True}, False),
    ],
)
def test_another_executable_may_report_the_same_version(row, is_effective):
    journal = started(started(upgraded(world=world_with_versions((0.0, "7.1"))), 10.3, "v2"), 20.4, "v1")
    old = {"group": "miners", "program": "old", "sha256": "a", "native": True}
    new = {"group": "miners", "program": "new", "version": "v2", **row}
    journal.add("programs", 0.1, programs=[old, new])
    assert fault(journal)[0].effective is is_effective


@pytest.mark.parametrize(("code", "is_effective"), [("pb", True), ("pa", False), ("pab", False)])
def test_other_code_behind_a_start_script_may_report_the_same_version(code, is_effective):
    journal = started(started(upgraded(world=world_with_versions((0.0, "7.1"))), 10.3, "v2"), 20.4, "v1")
    journal.add("inspected", 0.1, group="miners", version="", sha256=["p", "a"])
    journal.add("inspected", 11.0, group="miners", version="v2", sha256=[*code])
    assert fault(journal)[0].effective is is_effective


def test_node_already_on_the_target_version_needs_no_restart():
    journal = started(upgraded(commanded=V2), 5.0, "v2")
    found, _ = fault(started(journal, 20.2, "v1"))
    assert found.effective is True
    assert found.intervals[0].leaked_s == 0


def test_upgrade_verification_skips_a_node_that_an_overlapping_kill_keeps_down():
    state = {"versions": {"n1": "v2", "n2": "v2"}}
    down = {"status": {"n2": {"is": "down", "signal": "kill", "wipe": False}}}
    journal = Journal(World(list(N)), until=30)
    journal.step("up", "upgrade", 10.0, 20.0, targets=["n1", "n2"], claims=("version",))
    for node in N:
        journal.add("started", 0.5, node=node, pid=3, why="first", version="v1")
    journal.model(8.0, down).model(10.0, {**state, **down}).model(20.0, down).model(22.0, {})
    started(journal, 10.3, "v2")
    started(journal, 20.3, "v1")
    found, _ = fault(journal.add("started", 22.1, node="n2", pid=9, why="heal", version="v1"))
    assert (found.effective, found.healed) == (True, True)


def test_permanent_upgrade_ends_when_its_nodes_have_started():
    after = expect("after", {"agree": "head"}, of="up", within="5s", hold="2s")
    journal = started(upgraded(end=10.0, stays=True), 11.5, "v2")
    journal.model(29.98, {})
    verdict = judge(scenario(after, steps=("up",)), journal.events())
    assert verdict.faults[0].effective is True
    assert verdict.faults[0].permanent
    assert verdict.faults[0].healed is None, "the run has ended, and no rollback is expected"
    [one] = verdict.expectations
    assert (one.verdict, verdict.exit_code) == ("held", 0)
    late = judge(scenario(after, steps=("up",)), upgraded(end=10.0, stays=True).events())
    assert late.exit_code == 3


DOWN = {"is": "down", "signal": "kill", "wipe": True}


def churned(*, joined=True, until=30.0):
    """Build churn that ends at 20 s: n1 leaves at 10 s and is replaced at 14 s; n2 leaves permanently at 16
    s.
    """
    journal = Journal(World(list(N)), until=until)
    spans = [[10.0, 14.0, ["n1"]], [14.0, 14.0, ["n1"]], [16.0, None, ["n2"]]]
    claims = ("down", "started")
    journal.step("churn", "churn", 10.0, 20.0, targets=["n1", "n2"], claims=claims, spans=spans)
    for node in N:
        journal.add("started", 0.5, node=node, pid=3, why="first")
    journal.model(10.0, {"status": {"n1": DOWN}}).model(14.0, {})
    journal.model(16.0, {"status": {"n2": DOWN}}).model(20.0, {"status": {"n2": DOWN}})
    journal.add("exited", 10.01, node="n1", pid=3, code=-9, expected=True)
    journal.add("down", 10.02, node="n1", gone=[3], leaked_s=0.02)
    journal.add("exited", 16.01, node="n2", pid=3, code=-9, expected=True)
    journal.add("down", 16.02, node="n2", gone=[3], leaked_s=0.02)
    if joined:
        journal.add("started", 14.1, node="n1", pid=9, why="heal")
    return journal.model(until, {}).add("started", until + 0.05, node="n2", pid=9, why="heal")


def test_each_churn_leave_and_join_is_verified_separately():
    found, verdict = fault(churned(), "churn")
    assert (found.effective, verdict.exit_code) == (True, 0)
    assert sorted(e.seen for e in found.evidence) == ["n1 started", "n1: gone", "n2: gone"]
    assert found.permanent
    assert found.ended_by == "plan"


def test_churn_is_unverified_if_a_node_never_joins():
    found, verdict = fault(churned(joined=False), "churn")
    assert found.effective is None
    assert found.reason == "the agent did not report that n1 was started"
    assert verdict.exit_code in (3, 5)


def test_node_that_left_permanently_is_excluded_from_after_expectations():
    after = expect("after", {"agree": "head"}, of="churn", within="5s", hold="2s", name="after churn")
    during = expect("during", {"agree": "head"}, of="churn", name="during churn")
    verdict = judge(scenario(after, during, steps=("churn",)), churned().events())
    assert {e.name: e.verdict for e in verdict.expectations} == {
        "after churn": "held",
        "during churn": "held",
    }
    assert "n2" not in next(e for e in verdict.expectations if e.name == "after churn").nodes


def test_window_of_a_during_expectation_spans_the_whole_churn_step():
    index = JournalIndex()
    for event in churned().events():
        index.feed(event)
    index.settle()
    [frame] = frames_of(expect("during", "connected", of="churn"), index, prove(index), {})
    [(opens, closes)] = frame.spans
    assert 10 < opens < 10.5
    assert 19.5 < closes < 20


def test_node_counts_as_down_in_a_sample_taken_before_the_node_started():
    """The start event may precede the sample in the journal."""
    history = History()
    history.feed({"t": 0.0, "event": "run", "nodes": [{"name": "n1"}, {"name": "n4"}]})
    history.feed({"t": 0.5, "event": "started", "node": "n1", "why": "first"})
    history.feed({"t": 10.01, "event": "started", "node": "n4", "why": "first"})

    def status(t):
        nodes = {n: {"answers": True} for n in ("n1", "n4")}
        shot = history.feed({"t": t, "event": "sample", "n": 1, "nodes": nodes})[-1]
        return {n: view.status for n, view in shot.nodes.items()}

    assert status(10.0) == {"n1": "running", "n4": "down"}
    assert status(10.5) == {"n1": "running", "n4": "running"}


RESTART = {"state": {}, "events": [{"do": "restart", "nodes": ["n1"], "signal": "term"}]}


def verdict_after_restart(change, silent, ended=10.4, asked="up"):
    """Judge a run in which n1 is stopped at 10.2 s for a restart, and does not respond at these times."""
    world = World(list(N), lambda t, n: "reset" if n == "n1" and t in silent else chain(t))
    journal = Journal(world, until=30.0).add(
        "model", 10.21, asked=10.2, at=10.2, done=10.2, key="c", **change
    )
    journal.add("started", 0.5, node="n1", pid=3, why="first")
    journal.add("exited", ended, node="n1", pid=3, code=-15, expected=True)
    journal.add("started", ended + 0.2, node="n1", pid=9, why="anew")
    (found,) = judge(scenario(expect("always", asked)), journal.events()).expectations
    return found.verdict


@pytest.mark.parametrize("change", [{"state": V2}, RESTART])
def test_downtime_during_a_planned_restart_is_not_a_violation(change):
    assert verdict_after_restart(change, [8.5, 9.0, 9.5, 10.0, 10.5]) == "held", (
        "the question was under way when the node was ended"
    )
    assert verdict_after_restart(change, [11.0, 11.5, 12.0, 12.5], ended=12.4) == "held", (
        "it answered before it took its time"
    )
    assert verdict_after_restart(change, [8.0, 8.5, 9.0, 9.5]) == "violated"
    assert verdict_after_restart(change, [13.0, 13.5, 14.0, 14.5]) == "violated", "it had been back"
    assert verdict_after_restart({"state": {}}, [8.5, 9.0, 9.5, 10.0], ended=20.0) == "violated"
    assert verdict_after_restart(change, [], asked={"up": {"of": "n1"}}, ended=10.21) == "held", (
        "it was never seen away"
    )


def halted_chain(halting):
    """The chain stands still from 10 s to 18 s. The nodes halt at 10 s, and n1 alone starts again at once."""

    def facts(t, node):
        is_away = node in halting and 10 < t < (11 if node == "n1" else 18)
        return "refused" if is_away else chain(t if t < 10 else max(10, t - 8))

    journal = Journal(World(list(N), facts), until=30.0)
    journal.step(
        "up", "upgrade", 10.5, 10.5, targets=halting, claims=("version",), spans=[[10.5, None, halting]]
    )
    for t in (10.5, 30.0):
        journal.model(t, {"versions": dict.fromkeys(halting, "v2")})
    for node in halting:
        journal.add("halted", 10.0, node=node, step="up", version="v2")
        journal.add("log", 10.1, node=node, pattern="FAILURE", text="CONSENSUS FAILURE")
        started(journal, 10.6, "v2", node)
    return journal


@pytest.mark.parametrize(("halting", "result"), [(["n1", "n2", "n3"], "held"), (["n1", "n2"], "violated")])
def test_no_node_owes_progress_while_planned_halts_leave_no_quorum(halting, result):
    verdict = judge(scenario(expect("always", {"progress": "height"})), halted_chain(halting).events())
    assert verdict.expectations[0].verdict == result
    assert (verdict.faults[0].permanent, verdict.faults[0].healed) == (True, None)


def test_forbidden_lines_of_a_planned_halt_count_only_from_the_new_version():
    quiet, journal = scenario(expect("always", {"not": {"log": "FAILURE"}})), halted_chain(list(N))
    assert judge(quiet, journal.events()).expectations[0].verdict == "held"
    journal.add("log", 10.8, node="n1", pattern="FAILURE", text="CONSENSUS FAILURE")
    assert judge(quiet, journal.events()).expectations[0].verdict == "violated"


@pytest.mark.parametrize(("restarted_at", "is_quoted"), [(10.6, True), (29.0, False)])
def test_a_stall_quotes_the_fatal_line_of_a_process_that_ran_in_its_window(restarted_at, is_quoted):
    world = World(list(N), lambda t, node: chain(min(t, 10)))
    journal = started(started(upgraded(10.0, world, stays=True), 10.3, "v2"), restarted_at, "v1", "n2")
    journal.add("fatal_line", 30.05, node="n2", text="wrong AppHash")
    after = expect("after", {"progress": "height"}, of="up", within="5s")
    [result] = judge(scenario(after, steps=("up",)), journal.events()).expectations
    assert (result.verdict, "wrong AppHash" in result.reason) == ("violated", is_quoted)


def test_the_fatal_line_of_a_crash_is_not_quoted_as_that_of_a_running_node():
    world = World(list(N), lambda t, node: chain(min(t, 10)))
    journal = started(upgraded(10.0, world, stays=True), 10.3, "v2")
    journal.add("crashed", 29.0, node="n2", pid=None, code=2, program="", certain=True, text="panic: old")
    journal.add("fatal_line", 30.05, node="n2", text="panic: old")
    after = expect("after", {"progress": "height"}, of="up", within="5s")
    verdict = judge(scenario(after, steps=("up",)), journal.events())
    [quote] = [reason for reason in verdict.reasons if "panic: old" in reason]
    assert quote.startswith("n2 crashed")


@pytest.mark.parametrize(
    ("genesis", "epoch_s", "caveats"),
    [(0.0, 40, 1), (0.0, 25, 0), (-35.0, 40, 1), (None, 25, 1), (None, 15, 0)],
)
def test_a_caveat_says_that_no_epoch_began_after_an_upgrade(genesis, epoch_s, caveats):
    events = started(upgraded(end=10.0, stays=True), 10.3, "v2").events()
    events[0]["units"] = {"epoch": epoch_s}
    next(event for event in events if event["event"] == "heal")["genesis"] = genesis
    [result] = judge(scenario(expect("always", "up")), events).expectations
    assert (result.verdict, len(result.caveats)) == ("held", caveats)
