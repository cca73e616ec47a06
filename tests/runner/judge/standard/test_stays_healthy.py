"""After its last deadline, a long trial still refuses each kind of damage, and no hiccup or busy host."""

import pytest

from runner.judge.judge import judge
from runner.scenario import load
from runner.scenario.standard.watch import WATCH
from tests.builders.journals import Journal, World, chain, names
from tests.ci.marks import full

pytestmark = pytest.mark.long

NODES, LATE, END = names(3), 60.0, 130.0
FACTS = {"height": "height", "head": ["height", "hash"], "finalized": ["final", "final_hash"]}
SCENARIO = {
    "seatrial": 2,
    "network": {
        "driver": "local",
        "nodes": {"count": 3, "run": ["node"]},
        "observe": {"http": "/", "ports": {"api": 80}, "facts": FACTS},
    },
    "recovery": "12s",
    "watch": "2m",
    "pace": {"rate": "45%"},
    "timeline": [{"for": "4s", "isolate": "n3", "name": "split"}],
}


def clocked(seconds):
    """A chain of four blocks in each of the ``seconds(t)`` for which it has run."""
    return lambda t, node: chain(4 * seconds(t))


def pausing(*pauses):
    return clocked(lambda t: t - sum(min(max(t - start, 0), length) for start, length in pauses))


HEALTHY, SLOW = pausing(), clocked(lambda t: min(t, LATE) + 0.3 * max(t - LATE, 0))


def late_at_n1(facts):
    return lambda t, node: facts(t) if node == "n1" and t >= LATE else HEALTHY(t, node)


def verdict_of(facts, edit=lambda journal: None, *, end=END, **keys):
    loaded = load(SCENARIO | keys)
    assert not loaded.problems
    journal = Journal(World(NODES, facts), end).split(12.0, 16.0, [NODES[:2], ["n3"]])
    edit(journal)
    return judge(loaded.scenario, journal.events())


def failed(verdict):
    violated = (one for one in verdict.expectations if one.verdict == "violated")
    return {(one.name, cause.condition) for one in violated for cause in one.causes}


@pytest.mark.parametrize(
    ("facts", "condition"),
    [
        (late_at_n1(lambda t: chain(4 * t) | {"head": chain(4 * t, "x")["head"]}), "agree"),
        full(late_at_n1(lambda t: "refused"), "up"),
        (pausing((LATE, 20)), "progress"),
        (pausing((50, 8), (75, 8), (100, 8)), "progress"),
        (SLOW, "progress"),
    ],
    ids=["fork", "silence", "long pause", "frequent pauses", "pace"],
)
def test_a_late_defect_is_a_violation(facts, condition):
    assert (WATCH, condition) in failed(verdict_of(facts))


@pytest.mark.parametrize("facts", [HEALTHY, pausing((LATE, 8))], ids=["healthy", "one election"])
def test_a_pause_within_the_failover_limit_is_tolerated(facts):
    assert verdict_of(facts).verdict == "held"


def test_that_pause_is_a_relapse_until_the_deadline_has_passed():
    assert verdict_of(pausing((27, 8))).verdict == "violated"


def test_a_mild_but_lasting_host_stall_explains_a_slow_chain():
    def stall(journal):
        journal.add(
            "host_stall", END - 1, **{"from": LATE}, to=END - 1, lost_s=0.6 * (END - LATE), cause="cpu"
        )

    assert verdict_of(SLOW, stall).verdict == "inconclusive"


def test_a_run_that_ends_before_its_watch_does_not_hold():
    assert verdict_of(HEALTHY, end=35.5).verdict == "inconclusive"


def test_a_waiver_of_crashes_in_the_last_step_does_not_cover_the_watch():
    def crash(journal):
        journal.add("exited", LATE, node="n1", pid=7, code=2, expected=False)
        journal.add("started", LATE + 0.1, node="n1", pid=8, why="supervisor")

    verdict = verdict_of(HEALTHY, crash, waive={"check": "no_crash", "steps": "split", "reason": "known"})
    assert ("no crash", "no_crash") in failed(verdict)


def forked(node, since):
    """One node's head is another than the others' from some time on."""

    def facts(t, name):
        return chain(4 * t) | ({"head": chain(4 * t, "x")["head"]} if name == node and t >= since else {})

    return facts


@pytest.mark.sampled(1)
@pytest.mark.parametrize(
    ("step", "facts", "outcome"),
    [
        ("crash", forked("n1", 11), "held"),
        ("crash", forked("n2", LATE), "violated"),
        ("split", forked("n2", LATE), "violated"),
    ],
    ids=["its target", "another node", "a step that hit every node"],
)
def test_a_waiver_of_a_recovery_goes_on_excusing_only_the_targets_of_its_step(step, facts, outcome):
    timeline = [{"for": "1s", "kill": "n1", "name": "crash"}, *SCENARIO["timeline"]]
    waive = {"check": "agree", "fact": "head", "steps": step, "reason": "known"}
    verdict = verdict_of(facts, lambda one: one.kill(10.2, 11.0, ["n1"]), timeline=timeline, waive=waive)
    assert verdict.verdict == outcome
