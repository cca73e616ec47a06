"""Each node has one timeline of states, which events decide."""

import re
from math import inf
from pathlib import Path

import pytest

from runner.evidence.observed.node_states import NOT_OWED, Duty, State
from runner.judge.judge import index_of, judge
from runner.state.history import History
from tests.builders.journals import Journal, World, chain, expect, names, scenario

N = names(4)


def states_of(journal):
    index, _ = index_of(events := journal if isinstance(journal, list) else journal.events())
    history = History(index)
    for event in events:
        history.feed(event)
    return index.states


def rounded(spans):
    return [(round(start, 1), end if end == inf else round(end, 1)) for start, end in spans]


def restart(journal, at, exits, starts):
    journal.step("again", "restart", at, at, targets=["n1"], claims=("restarted",))
    journal.add("model", at, state={}, asked=at, at=at, done=at, events=[{"do": "restart", "nodes": ["n1"]}])
    journal.add("exited", exits, node="n1", pid=7, code=0, expected=True)
    return journal.add("started", starts, node="n1", pid=8, why="restart")


def test_a_restart_passes_through_every_state_of_a_process():
    def facts(t, node):
        if node != "n1" or t < 11:
            return chain(t)
        return "refused" if t < 16 else chain(min(t, 4 * (t - 16)))

    states = states_of(restart(Journal(World(N, facts), until=30), at=10, exits=12, starts=13))
    assert {state: rounded(states.spans("n1", state)) for state in list(State)[1:5]} == {
        State.STOPPING: [(10, 12)],
        State.STOPPED: [(12, 13)],
        State.STARTING: [(13, 16)],
        State.CATCHING_UP: [(16, 18.5)],
    }
    assert not states.exempt("n2", Duty.RESPOND)
    assert not states.exempt("n1", Duty.SAFE)


def test_a_restart_between_two_samples_is_on_the_timeline():
    states = states_of(restart(Journal(World(N), until=20), at=10.1, exits=10.2, starts=10.3))
    assert [(start.began, start.responded) for start in states.starts("n1")] == [(10.3, 10.5)]


def test_a_node_whose_process_never_appears_is_exempt_only_for_its_grace():
    journal = Journal(World(N, lambda t, node: "refused" if node == "n1" and t > 10 else chain(t)), until=40)
    events = [event for event in journal.kill(10, 12, ["n1"]).events() if event["event"] != "started"]
    assert rounded(states_of(events).exempt("n1", Duty.RESPOND)) == [(10, 22)]


@pytest.mark.parametrize(("silent_s", "verdict"), [(1.4, "held"), (6, "violated")])
def test_a_resumption_is_no_start(silent_s, verdict):
    world = World(N, lambda t, node: "timeout" if node == "n1" and 10 <= t < 15 + silent_s else chain(t))
    journal = Journal(world, until=30).step("nap", "pause", 10, 15, targets=["n1"], claims=("paused",))
    journal.model(10, {"status": {"n1": {"is": "paused"}}}).model(15, {})
    assert judge(scenario(expect("always", "up")), journal.events()).expectations[0].verdict == verdict


@pytest.mark.parametrize(("is_silent", "verdict"), [(False, "held"), (True, "violated")])
def test_repeated_pauses_do_not_renew_the_time_that_a_node_has_to_respond(is_silent, verdict):
    def facts(t, node):
        is_paused = (t - 10) % 2.5 <= 1
        return "timeout" if node == "n1" and 10 <= t < 27 and (is_paused or is_silent) else chain(t)

    journal = Journal(World(N, facts), until=35)
    for start in (10 + 2.5 * flap for flap in range(7)):
        journal.model(start, {"status": {"n1": {"is": "paused"}}}).model(start + 1, {})
    assert judge(scenario(expect("always", "up")), journal.events()).expectations[0].verdict == verdict


BLOCKS = [["n1"], N[1:]]


@pytest.mark.parametrize(
    ("state", "exempt"),
    [
        ({"cuts": {"blocks": BLOCKS, "cut": [[0, 1], [1, 0]]}}, {"n1"}),
        ({"port_cuts": {"blocks": BLOCKS, "cut": [[0, 1, [7000]], [1, 0, [7000]]]}}, {"n1"}),
        ({"links": {"blocks": BLOCKS, "shaped": [[0, 1, {"loss": 0.9999}]]}}, {"n1"}),
        ({"links": {"blocks": BLOCKS, "shaped": [[0, 1, {"loss": 0.5}]]}}, set()),
    ],
)
def test_every_way_to_sever_a_node_costs_it_the_quorum(state, exempt):
    states = states_of(Journal(World(N), until=30).model(10, state).model(15, {}))
    assert {node for node in N if states.spans(node, State.NO_QUORUM)} == exempt
    assert {node for node in N if states.exempt(node, Duty.SERVE)} == exempt


def late_joiner(grace_s):
    """n4 is started at 10 s, responds at once, and is ready with its blocks at 24 s."""

    def facts(t, node):
        return chain(t) if node != "n4" or t >= 24 else "refused" if t < 10.5 else {"synced": False}

    journal = Journal(World(N, facts), until=40).add("started", 10.1, node="n4", pid=8, why="first")
    journal.add("model", 10.0, state={}, asked=10, at=10, done=10, events=[{"do": "start", "nodes": ["n4"]}])
    events = journal.add("ready", 23.9, node="n4", up=True, why="").events()
    events[0]["nodes"][3] |= {"waits": True, "ready": True, "grace_s": grace_s}
    return judge(scenario(expect("always", {"no_conflict": "finalized"})), events).expectations[0]


def test_a_node_that_joins_late_gets_its_startup_grace():
    assert late_joiner(60.0).verdict == "held"


def test_the_remedy_for_a_start_beyond_the_grace_names_the_setting():
    found = late_joiner(10.0)
    assert (found.verdict, found.remedy.startswith("set 'ready.within'")) == ("unknown", True)


def test_the_documented_duties_are_those_of_the_code():
    page = (Path(__file__).parents[3] / "docs/contributing/judging.md").read_text()
    columns = [
        {Duty.RESPOND, Duty.CONNECT},
        {Duty.KEEP_UP, Duty.PROPOSE},
        {Duty.SERVE},
        {Duty.VOTE},
        {Duty.SAFE},
    ]
    for state in State:
        (row,) = re.findall(rf"^\| (?:\*also\* )?{state.value} \|.*", page, re.M)
        cells = [cell.strip() for cell in row.split("|")[3:-1]]
        excused = [
            {duty for duty in duties if cell not in ("owed", duty.value)}
            for duties, cell in zip(columns, cells, strict=True)
        ]
        assert set().union(*excused) == NOT_OWED[state]
