"""A stop or start command that fails is not blamed on the network, and hides none of its crashes."""

import pytest

from runner.judge.judge import judge
from tests.builders.journals import Journal, World, chain, expect, names, scenario

DOWN, DUE = 10.0, 13.0
RECOVERS = expect("after", "up", of="crash", within="5s")
UP, NO_CRASH = expect("always", "up", name="up"), expect("always", "no_crash", name="no crash")
STOP = {"node": "n1", "text": "any words", "command": "stop"}
START = {**STOP, "command": "start"}
RELEASED_STOP = "n1 might be restarted by its supervisor, because its stop command failed: docker: code -9"


def killed(back=float("inf"), silent="n1"):
    """A journal in which n1 is killed and started, and the node ``silent`` responds again at ``back``."""

    def facts(t, node):
        is_silent = (node == "n1" and DOWN <= t <= DUE) or (node == silent and DOWN <= t < back)
        return "unreachable" if is_silent else chain(t)

    return Journal(World(names(3), facts), until=60.0).kill(DOWN, DUE, ["n1"])


def verdict_of(journal, *expectations):
    return judge(scenario(*expectations, steps=("crash",)), journal.events())


def exits(journal, t=14.0, **fields):
    return journal.add("exited", t, **{"node": "n1", "pid": 8, "code": None, "expected": False, **fields})


@pytest.mark.parametrize("problem", [STOP, {"node": "n1", "text": RELEASED_STOP}], ids=["typed", "released"])
@pytest.mark.parametrize("expectation", [RECOVERS, UP, NO_CRASH], ids=["after", "always", "no_crash"])
def test_exit_caused_by_a_late_stop_command_is_inconclusive_rather_than_violated(problem, expectation):
    journal = exits(killed())
    assert verdict_of(journal, expectation).verdict == "violated"
    verdict = verdict_of(journal.add("problem", 13.0, **problem), expectation)
    assert (verdict.verdict, verdict.gaps[0]) == ("inconclusive", "command")


@pytest.mark.parametrize("problem", [STOP, START])
def test_failed_stop_or_start_command_makes_a_held_run_inconclusive(problem):
    journal = killed(back=DUE)
    assert verdict_of(journal, RECOVERS).verdict == "held"
    verdict = verdict_of(journal.add("problem", 12.0, **problem), RECOVERS)
    assert (verdict.verdict, verdict.exit_code, verdict.gaps) == ("inconclusive", 3, ("command",))


@pytest.mark.parametrize(
    ("text", "verdict"),
    [
        ("docker restart --time 0 n1: it ended with code -9", "inconclusive"),
        ("none of its processes appeared", "violated"),
        ('systemctl start -- n1: See "systemctl status n1.service" for details.', "violated"),
    ],
)
def test_failed_start_command_is_recognised_by_its_message_in_an_old_journal(text, verdict):
    journal = killed().add("problem", 43.0, node="n1", text=f"n1 was not restarted: {text}")
    assert verdict_of(journal, UP).verdict == verdict


CRASHES = {
    "exit code": lambda journal: exits(journal, code=2),
    "panic": lambda journal: exits(journal, text="panic: no database"),
    "twice": lambda journal: exits(exits(journal).add("started", 15.0, node="n1", pid=9, why="heal"), 16.0),
}


@pytest.mark.parametrize("crash", CRASHES.values(), ids=CRASHES)
@pytest.mark.parametrize("problem", [STOP, START], ids=["stop", "start"])
def test_crash_at_start_up_is_a_violation_despite_a_failed_command(crash, problem):
    journal = crash(killed()).add("problem", 13.0, **problem)
    assert {e.verdict for e in verdict_of(journal, RECOVERS, UP, NO_CRASH).expectations} == {"violated"}


def test_a_failed_command_does_not_excuse_the_crash_of_another_node():
    journal = exits(killed(back=DUE), node="n2").add("problem", 12.0, **STOP)
    assert verdict_of(journal, NO_CRASH).verdict == "violated"


def test_violation_before_the_planned_restart_stands_despite_a_failed_command():
    journal = killed(back=DUE, silent="n2").add("problem", 10.5, **STOP)
    assert verdict_of(journal, UP).verdict == "violated"


@pytest.mark.parametrize(("back", "verdict"), [(31.0, "held"), (float("inf"), "violated")])
def test_slow_start_command_excuses_downtime_only_for_as_long_as_it_ran(back, verdict):
    journal = killed(back=back).add("problem", 21.0, **START, pending=True)
    next(e for e in journal.extra if e["event"] == "started")["t"] = 30.0
    assert verdict_of(journal, UP).verdict == verdict
    assert verdict_of(journal, NO_CRASH).verdict == "held"
