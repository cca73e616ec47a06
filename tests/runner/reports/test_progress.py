"""The text and timing of progress lines."""

import pytest

from runner.reports.expectation_status import ExpectationStatus
from runner.reports.formatting import Paint
from runner.reports.progress import ProgressReporter
from tests.builders.journals import Journal, World, expect, names, scenario
from tests.builders.workload_events import Load
from tests.runner.reports.example_run import ZERO, event


def progress_lines(events):
    narrator = ProgressReporter()
    return [line.show(Paint()) for e in events for line in narrator.feed(e)]


def test_progress_of_a_whole_run_matches_the_snapshot(run, snapshot):
    assert "\n".join(progress_lines(run)) == snapshot


def test_partition_is_reported_active_only_when_every_monitored_pair_is_cut(run):
    silent = [e for e in run if e["event"] == "beat" and not e["through"]]
    lines = progress_lines([e for e in run if e is not silent[-1]])
    assert not any("split active" in line for line in lines)
    assert any("split active (4 of 4 monitored pairs cut)" in line for line in progress_lines(run))


def test_incomplete_partition_is_reported(run):
    for e in run:
        if e["event"] == "sweep":
            e["reach"] = {"blocks": [["n1", "n2", "n3"], ["n4", "n5"], ["n6"]], "cut": [[0, 1], [1, 0]]}
    assert any("12 of 18 pairs that should be cut are cut" in line for line in progress_lines(run))


def test_node_pairs_that_were_never_reachable_are_not_reported_as_cut(run):
    text = "\n".join(progress_lines([{**e, "through": False} if e["event"] == "beat" else e for e in run]))
    assert "no evidence for 4 pairs whose probes have never passed" in text
    assert "pairs cut" not in text
    assert "are cut" not in text


def test_heal_of_a_kill_is_not_reported_while_an_overlapping_kill_keeps_the_node_down(run):
    """A node that two faults hold down is not expected to start when one of them ends."""
    from tests.runner.reports.example_run import model, step

    down = {"status": {"n2": {"is": "down", "signal": "kill", "wipe": False}}}
    events = [*run[:12], step(ZERO, "longer", "kill", ["n2"], 26.0, 40.0, ["down"])]
    events += [model(26.0, down, "x"), model(28.0, down, "y"), model(32.0, down, "z")]
    events.append(event(ZERO + 32.5, "started", node="n2", pid=9, why="heal"))
    assert not any("crash healed" in line for line in progress_lines(events))


def test_node_startup_progress_is_throttled():
    names = [f"n{i}" for i in range(200)]
    events = [event(0.0, "run", scenario={"name": "big"}, seed=1, nodes=[{"name": n} for n in names])]
    events += [event(0.1 * i, "started", node=n, pid=i, why="first") for i, n in enumerate(names)]
    lines = progress_lines(events)
    assert 3 <= len(lines) <= 7
    assert lines[-1].endswith("all 200 nodes started; waiting for the steady state")


def test_isolate_line_lists_the_isolated_and_the_remaining_nodes():
    from tests.runner.reports.example_run import NAMES, model, step

    alone = step(ZERO, "alone", "isolate", ["n2"], 5.0, 9.0, ["cut"], sides={"rest": ["n1", *NAMES[2:]]})
    start = event(0.0, "run", scenario={"name": "x"}, seed=1, nodes=[{"name": n} for n in NAMES])
    lines = progress_lines([start, event(ZERO, "steady", zero=ZERO), alone, model(5.0, {}, "x")])
    assert any(line.endswith("alone: isolate n2: rest = n1 n3–n6") for line in lines)


def test_port_block_line_lists_the_blocked_ports():
    from tests.runner.reports.example_run import NAMES, model, step

    sides = {"from": ["n1"], "to": ["n2"]}
    quiet = step(ZERO, "quiet", "cut", ["n1", "n2"], 5.0, 9.0, ["port_cut"], sides=sides)
    start = event(0.0, "run", scenario={"name": "x"}, seed=1, nodes=[{"name": n} for n in NAMES])
    blocks = [["n1"], ["n2"], ["n3"], ["n4"]]
    state = {"port_cuts": {"blocks": blocks, "cut": [[0, 1, ["p2p", 26657]], [2, 3, ["status"]]]}}
    lines = progress_lines([start, event(ZERO, "steady", zero=ZERO), quiet, model(5.0, state, "x")])
    assert any(line.endswith("quiet: cut: from = n1, to = n2; blocked ports: p2p, 26657") for line in lines)


def test_activity_start_and_end_are_reported():
    from tests.runner.reports.example_run import model, step

    start = event(0.0, "run", scenario={"name": "x"}, seed=1, nodes=[{"name": "n1"}])
    step_event = step(ZERO, "drain", "activity", [], 5.0, 5.0, ["activity"])
    over = step(ZERO + 8, "drain", "activity", [], 5.0, 8.0, ["activity"])
    fields = {"trial": "drain", "name": "d", "of": "step", "from": ZERO + 5, "output": None, "why": "no"}
    lines = progress_lines(
        [
            start,
            event(ZERO, "steady", zero=ZERO),
            step_event,
            model(5.0, {}, "x"),
            event(ZERO + 8, "activity", status="failed", **fields),
            over,
            model(8.0, {}, "y"),
            event(
                ZERO + 9,
                "activity",
                status="succeeded",
                **{**fields, "trial": None, "of": "rollback", "why": ""},
            ),
        ]
    )
    assert [line.strip() for line in lines[2:]] == [
        "+5.00 s  drain: an activity begins",
        "+8.00 s  drain: the activity failed after 3.0 s: no",
        "+9.00 s  rollback 'd': succeeded after 4.0 s",
    ]


def test_probe_is_reported_only_when_its_result_changes():
    responses = [(True, 200), (True, 200), (False, 503), (False, 503), (None, 0), (True, 200)]
    probes = [
        event(float(t), "probe", key="a-1", name="api", met=met, output={"status": n}, why="x", **{"from": t})
        for t, (met, n) in enumerate(responses)
    ]
    assert [line.split("  ", 1)[1].strip() for line in map(str.strip, progress_lines(probes))] == [
        "api is not within its tolerance: status 503",
        "probe api could not be run: x",
        "api is within its tolerance again: status 200",
    ]


def test_steady_state_wait_shows_why_nodes_do_not_respond():
    start = event(0.0, "run", scenario={"name": "x"}, seed=1, nodes=[{"name": "n1"}])
    silent = {"n1": {"answers": False, "why": "refused"}}
    samples = [event(float(t), "sample", n=t, key=True, nodes=silent) for t in range(1, 9)]
    started = event(0.1, "started", node="n1", pid=1, why="first")
    assert any(
        "0 of 1 node responding (n1: refused)" in line for line in progress_lines([start, started, *samples])
    )


def test_steady_state_wait_shows_the_unmet_condition_when_all_nodes_respond():
    start = event(0.0, "run", scenario={"name": "x"}, seed=1, nodes=[{"name": "n1"}])
    row = {"name": "before", "settled": False, "reason": "api could not be asked: Connection refused"}
    events = [start, event(0.1, "started", node="n1", pid=1, why="first")]
    for t in range(1, 20):
        events.append(event(float(t), "sample", n=t, key=True, nodes={"n1": {"answers": True}}))
        answer = "unknown" if t < 11 else "held"
        events.append(event(float(t), "standing", expectations=[{**row, "answer": answer}]))
    assert [line.split("steady state: ")[1] for line in progress_lines(events)[2:]] == [
        "api could not be asked: Connection refused",
        "its conditions are met and must keep holding",
    ]


@pytest.mark.parametrize(
    ("given", "message"),
    [
        (
            event(9, "exited", node="n3", pid=1, code=-11, expected=False),
            "n3 exited unexpectedly, killed by signal 11",
        ),
        (event(9, "exited", node="n3", pid=1, code=3, expected=False), "n3 exited unexpectedly, with code 3"),
        (
            event(9, "lapsed", what="cuts", node=None, **{"from": 8.0, "to": None}, detail="rules gone"),
            "fault interrupted: cuts",
        ),
        (event(9, "lapsed", what="cuts", **{"from": 6.5, "to": 9.0}), "(for 2.5 s)"),
        (event(9, "trigger", step="late", when="x", met=False), "late: its condition was not met in time"),
        (event(9, "heal", why="interrupt"), "healing everything (interrupt)"),
        (event(9, "healed", left=["qdisc on eth0"]), "NOT HEALED: qdisc on eth0"),
        (
            event(9, "end", why="error", detail="the agent ended", kept=False),
            "ended early (error): the agent ended",
        ),
        (event(9, "missed", why="monitor gone"), "a sample was missed: monitor gone"),
        (event(9, "kept", verdict="violated", reasons=["because"]), "verdict: violated"),
        (event(9, "log", node="n1", pattern="panic", text="panic: \x1b[31mx"), "n1: panic: [31mx"),
        (
            event(9, "standing", expectations=[], notices=[("always is violated", "bad")]),
            "always is violated",
        ),
    ],
)
def test_progress_line_is_printed_for_a_crash_a_lapsed_fault_an_unmet_trigger_or_a_heal(given, message):
    assert message in "\n".join(progress_lines([given]))


def test_routine_and_unknown_events_produce_no_output():
    quiet = [
        event(1, "exited", node="n1", pid=1, code=-9, expected=True),
        event(2, "heal", why="plan"),
        event(3, "healed", left=[]),
        event(4, "something-of-a-later-version", detail=1),
    ]
    assert progress_lines(quiet) == []


def test_randomly_chosen_fault_values_are_shown_with_units(run):
    from tests.runner.reports.example_run import model, step

    poor = step(ZERO, "poor", "starve", ["n2", "n5"], 26.0, 40.0, ["starved"])
    limits = {"cpu": {"n2": 0.1, "n5": 0.25}, "memory": {"n2": 2**29, "n5": 2**29}, "disk": {"n2": 2**20}}
    wrong = step(ZERO, "wrong", "clock", ["n1"], 26.0, 40.0, ["clock"])
    events = [e for e in run if e["event"] in ("run", "steady")]
    events += [{**poor, "draws": limits}, {**wrong, "draws": {"offset": {"n1": 30.0}, "drift": {"n1": -5}}}]
    events.append(model(26.0, {"limits": {"n2": {"cpu": 0.1}}}, "v"))
    output = "\n".join(progress_lines(events))
    assert "poor: starve n2 n5, cpu 10% to 25%, memory 512MiB, disk 1MiB/s" in output
    assert "wrong: clock n1, offset +30 s, drift -5ppm" in output


def test_each_leave_join_and_upgrade_is_reported(run):
    from tests.runner.reports.example_run import model, step

    churn = step(ZERO, "churn", "churn", ["n2", "n5"], 26.0, 40.0, ["down", "started"])
    down = {"status": {"n2": {"is": "down", "signal": "kill", "wipe": True}}}
    events = [
        *[e for e in run if e["event"] in ("run", "steady")],
        {**churn, "draws": {"leave": {"n2": 2.0}}},
        model(26.0, {}, "v"),
        model(28.0, down, "w"),
    ]
    events.append(event(ZERO + 28.1, "down", node="n2", gone=[7], leaked_s=0.1))
    events.append(event(ZERO + 32.1, "started", node="n2", pid=9, why="heal"))
    events.append(event(ZERO + 33.1, "started", node="n5", pid=9, why="first"))
    events.append(event(ZERO + 34.1, "started", node="n1", pid=9, why="upgrade", version="v2"))
    lines = [line.split("s  ")[-1].strip() for line in progress_lines(events)][-5:]
    assert lines[0] == "churn: churn n2 n5"
    assert lines[1:] == ["n2 left", "n2 joined", "n5 joined", "n1 was started as v2"]


def test_expectation_that_needs_the_final_read_back_is_not_shown_as_decided_during_the_run():
    journal = Journal(World(names(4)), until=40.0).split(15, 25, [["n1", "n2"], ["n3", "n4"]])
    Load(names(4), until=38.0).write(journal)
    expectation = (
        expect("after", what, of="split", within="3s", name=what) for what in ("nothing_lost", "isolated")
    )
    standing = ExpectationStatus(scenario(*expectation))
    rows = [row for event in journal.events() for row in (standing.feed(event) or {}).get("expectations", ())]
    assert {row["name"] for row in rows if row["settled"]} == {"isolated (split)"}


def test_progress_reports_the_outcome_of_a_storage_fault_but_omits_its_random_seed(run):
    from tests.runner.reports.example_run import model, step

    flip = step(ZERO, "flip", "damage", ["n2"], 26.0, 40.0, ["flip"]) | {"draws": {"seed": {"n2": 7.0}}}
    outcomes = [
        event(ZERO + 26.1, "storage", node="n2", what=what, verified=None, why="no file matches")
        for what in ("flip", "fsync_end")
    ]
    started, outcome = progress_lines([*run[:12], flip, model(26.0, {}, "x"), *outcomes])[-2:]
    assert started.endswith("flip: damage n2")
    assert outcome.endswith("n2: no file matches")


def test_progress_reports_that_all_nodes_started_even_if_the_last_node_starts_late(run):
    late = next(e for e in run if e["event"] == "started")
    assert progress_lines([*(e for e in run if e is not late), late])[-1].endswith("all 6 nodes started")


def test_a_node_that_waits_for_its_start_is_not_reported_as_unresponsive():
    events = [event(0.0, "run", scenario={"name": "x"}, seed=1, nodes=[{"name": "j1", "waits": True}])]
    silent = event(ZERO + 1, "sample", nodes={"j1": {"answers": False, "why": "refused"}})
    events += [event(ZERO, "steady", zero=ZERO), silent]
    assert not any("not responding" in line for line in progress_lines(events))
    events += [event(ZERO + 1, "started", node="j1", pid=7, why="first"), silent]
    assert any("not responding" in line for line in progress_lines(events))
