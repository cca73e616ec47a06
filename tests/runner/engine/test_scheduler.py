"""The scheduler applies each change exactly once, even if a connection drops."""

import pytest

from faults.model import NetworkModel
from runner.engine.clock import RunClock
from runner.engine.scheduler import Scheduler
from runner.networks.agents.link import LinkError
from runner.plan.changes import change_at
from tests.builders.plans import plan, step


class Agents:
    """A fake fleet.

    The next ``lost`` requests never arrive; the next ``unanswered`` ones arrive, but their replies are lost.
    """

    def __init__(self):
        self.sent, self.lost, self.unanswered, self.refuses = [], 0, 0, ""

    def request(self, do, *, generation, changes):
        assert do == "reconcile"
        if self.refuses:
            raise LinkError(self.refuses, "refused")
        if self.lost:
            self.lost -= 1
            raise LinkError("cut", "away")
        self.sent.append((generation, [c["key"] for c in changes], [c["at"] for c in changes]))
        if self.unanswered:
            self.unanswered -= 1
            raise LinkError("cut", "away")


class Clock(RunClock):
    """A fake run clock at ``t``, with the steady state at ``zero``."""

    def __init__(self):
        super().__init__()
        self.t, self.zero = 10.0, 10.0

    def now(self):
        return self.t


@pytest.fixture
def agents():
    return Agents()


@pytest.fixture
def clock():
    return Clock()


@pytest.fixture
def journal_events():
    return []


@pytest.fixture
def scheduler(agents, clock, journal_events):
    planned = plan(step("split", "partition", "halves", "1s", "20s"))
    return Scheduler(
        planned,
        agents,
        clock,
        lease_s=5.0,
        write=lambda name, **fields: journal_events.append((name, fields)),
    )


def began(scheduler, clock, key):
    at = clock.to_monotonic(clock.now())
    one = {"at": at, "done": at, "raw": 7.0}
    scheduler.on_applied({"key": key, "at": at, "done": at, "asked": at, "hosts": {"here": one}})


def test_changes_are_sent_to_agents_with_monotonic_times_and_at_most_half_a_lease_in_advance(
    scheduler, agents, clock
):
    scheduler.send_ahead()
    assert agents.sent == [(1, ["t1"], [pytest.approx(clock.to_monotonic(11.0))])]
    scheduler.send_ahead()
    assert len(agents.sent) == 1, "nothing new"


def test_undelivered_change_is_resent_after_a_reconnect_even_if_its_scheduled_time_has_passed(
    scheduler, agents, clock
):
    agents.lost = 1
    with pytest.raises(LinkError):
        scheduler.send_ahead()
    clock.t = 12.0
    scheduler.on_reconnect(-1)
    scheduler.send_ahead()
    assert [keys for _, keys, _ in agents.sent] == [["t1"]]


def test_delivered_but_unacknowledged_change_is_not_resent(scheduler, agents, clock):
    agents.unanswered = 1
    with pytest.raises(LinkError):
        scheduler.send_ahead()
    clock.t = 10.97  # about to begin
    scheduler.on_reconnect(agents.sent[-1][0])
    scheduler.send_ahead()
    assert len(agents.sent) == 1, "it would begin twice"
    clock.t = 11.0
    began(scheduler, clock, "t1")
    scheduler.send_ahead()
    assert len(agents.sent) == 1


def test_new_plan_is_sent_to_the_agents_only_after_an_imminent_change_has_begun(scheduler, agents, clock):
    scheduler.send_ahead()
    clock.t = 10.97
    scheduler.set_plan(plan(step("split", "partition", "halves", "1s", "1s")))
    scheduler.send_ahead()
    assert len(agents.sent) == 1
    clock.t = 11.0
    began(scheduler, clock, "t1")
    scheduler.send_ahead()
    assert agents.sent[-1][1] == ["t2"]


def test_started_change_is_journalled_once_with_each_hosts_timestamps(
    scheduler, agents, clock, journal_events
):
    scheduler.send_ahead()
    clock.t = 11.0
    began(scheduler, clock, "t1")
    began(scheduler, clock, "t1")
    ((name, fields),) = journal_events
    assert name == "model"
    assert fields["at"] == pytest.approx(11.0)
    assert fields["hosts"] == {"here": {"at": pytest.approx(11.0), "done": pytest.approx(11.0), "raw": 7.0}}
    assert fields["state"]["cuts"]["cut"]


def test_heal_is_sent_and_applied_even_if_the_steady_state_has_not_been_reached(scheduler, agents, clock):
    clock.zero = None
    key = scheduler.heal()
    assert agents.sent[-1][1:] == ([key], [pytest.approx(clock.to_monotonic(10.0))])
    began(scheduler, clock, key)
    assert scheduler.has_begun(key)
    assert scheduler.model == NetworkModel(scheduler.model.nodes)


def test_dry_run_sends_all_changes_far_in_the_future_and_then_cancels_them(scheduler, agents, clock):
    assert scheduler.dry_run() == ""
    first, last = agents.sent
    assert first[1] == ["t1", "t21"]
    assert min(first[2]) > clock.to_monotonic(clock.now()) + 600
    assert last[1] == []
    agents.refuses = "n1 and n2 cannot be told apart"
    assert scheduler.dry_run() == agents.refuses


def test_change_is_reverted_if_the_agents_applied_it_before_receiving_its_cancellation(
    scheduler, agents, clock, journal_events
):
    """The agents applied the change before they received the new plan."""
    scheduler.send_ahead()
    scheduler.set_plan(plan())
    clock.t = 11.0
    began(scheduler, clock, "t1")
    assert scheduler.model.describe()
    scheduler.send_ahead()
    [key] = agents.sent[-1][1]
    clock.t = 11.1
    began(scheduler, clock, key)
    assert scheduler.model.describe() == {}
    assert [fields["state"] != {} for _, fields in journal_events] == [True, False]
    scheduler.send_ahead()
    assert agents.sent[-1][1] in ([key], []), "and that is all"


def test_changes_are_computed_lazily_and_only_once(agents, clock, monkeypatch):
    folded = []
    monkeypatch.setattr(
        "runner.engine.scheduler.change_at", lambda plan, at: folded.append(at) or change_at(plan, at)
    )
    split = step("split", "partition", "halves", "1s", "1h", flap=("2s", "1s"))
    scheduler = Scheduler(plan(split), agents, clock, lease_s=5.0, write=lambda *_, **__: None)
    for _ in range(3):
        scheduler.send_ahead()
    assert scheduler.next_at() == 1.0
    assert folded == [1.0, 2.0]


def test_change_cancelled_by_a_heal_does_not_block_later_changes(scheduler, agents, clock):
    """Waiting for a change that never starts would block all later changes."""
    scheduler.send_ahead()
    scheduler.heal()
    clock.t = 20.0
    began(scheduler, clock, "heal-2")
    scheduler.set_plan(plan(step("later", "partition", "halves", "11s", "1s")))
    scheduler.send_ahead()
    assert agents.sent[-1][1] == ["t11", "t12"]


def test_journalled_change_keeps_its_planned_time(scheduler, clock, journal_events):
    """This holds even if the host's clock offset estimate has changed meanwhile."""
    scheduler.send_ahead()
    clock.t = 11.012
    began(scheduler, clock, "t1")
    [(_, event)] = journal_events
    assert (event["asked"], event["at"]) == (pytest.approx(11.0), pytest.approx(11.012))


def test_late_report_of_an_earlier_change_does_not_overwrite_the_state_of_a_later_change(scheduler, clock):
    followed = []
    scheduler.on_begun.append(lambda change, at: followed.append(change.key))
    clock.t = 31.0
    scheduler.send_ahead()
    began(scheduler, clock, "t21")
    clock.t = 11.0
    began(scheduler, clock, "t1")
    assert scheduler.model.describe() == {}
    assert followed == ["t21", "t1", "t21"]
