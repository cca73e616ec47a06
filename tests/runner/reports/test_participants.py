"""The terminal reports count participants, and leave helpers out."""

from itertools import combinations

from runner.reports.formatting import Paint
from runner.reports.live_view import frame
from runner.reports.progress import ProgressReporter
from runner.reports.run_state import RunState
from tests.builders.participants import clients, header


def state(overlay, **options):
    scene = RunState()
    scene.feed(header(**options))
    scene.feed({"event": "sample", "t": 1.0, "graph": {"overlay": overlay}})
    return scene


def test_halves_connected_only_through_a_helper_are_shown_as_two_components():
    scene = state([("cl1", "cl2"), ("cl3", "cl4"), *(("db", f"el{n}") for n in range(1, 5))])
    assert [set(part) for part in scene.components()] == [clients(1, 2), clients(3, 4)]
    lines = frame(scene, [], now=1, width=80, height=24, paint=Paint())
    assert [line.split()[1:] for line in lines[1:3]] == [
        ["12", "running"],
        ["2", "(2", "+", "2", "participants)"],
    ]


def test_connectivity_between_participants_counts_only_the_links_of_their_consensus_clients():
    overlay = [("cl1", "cl2"), ("cl3", "cl4"), *combinations(("el1", "el2", "el3", "el4"), 2)]
    assert [len(state(overlay, consensus=layer).components()) for layer in ("cl", "el")] == [2, 1]


def test_node_list_abbreviates_all_clients_of_a_participant_to_its_number():
    scene = state([])
    assert scene.census() == "4 participants (12 nodes) and 1 helper"
    assert scene.format_nodes([*clients(1, 3), "el2"]) == "participants 1 3 and el2"


def test_progress_lines_name_participants():
    reporter = ProgressReporter()
    step = {"event": "step", "trial": "crash", "kind": "kill", "start": 1.0, "targets": sorted(clients(2))}
    events = [header(), step, {"event": "model", "t": 1.0}]
    first, last = (line.text for event in events for line in reporter.feed(event))
    assert ("4 participants" in first, last) == (True, "crash: kill participant 2")
