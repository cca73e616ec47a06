"""Peer lists compared with the observed overlay, in the verdict and the reports."""

from runner.judge.judge import judge
from runner.records.verdict import Verdict
from runner.reports.html.run import render_run_report
from runner.reports.run_summary import summary
from tests.builders.journals import Journal, World, names, scenario


def partitioned():
    """n3 is cut off from 8 s to 18 s. n1 notices after 4 s, n3 never does, and n2 lists n3 without a link."""

    def facts(t, node):
        lists = {"n1": "n2" if 12 <= t < 18 else "n2 n3", "n2": "n1 n3", "n3": "n1"}
        return {"graph:mesh": lists.get(node)}

    world = World(names(4), facts, lambda t: [("n1", "n2"), *([] if 8 <= t < 18 else [("n1", "n3")])])
    return Journal(world, 22).split(8, 18, [["n1", "n2", "n4"], ["n3"]]).events()


def test_stale_peer_entries_and_detection_times_appear_in_the_verdict_and_reports():
    verdict = judge(scenario(), partitioned()).to_json()
    found = verdict["reported_peers"]["mesh"]
    assert [(s["node"], s["peer"], s["lost"], s["outcome"]) for s in found["without_traffic"]] == [
        ("n2", "n3", False, "still listed"),
        ("n3", "n1", True, "reconnected"),
        ("n1", "n3", True, "dropped"),
    ]
    times = {node: (one["max_s"], one["unnoticed_s"]) for node, one in found["detection"].items()}
    assert times == {"n1": (4, None), "n3": (None, 10)}
    assert found["not_compared"] == ["n4"]
    assert Verdict.from_json(verdict).to_json() == verdict
    assert "1 of 2 lost peers noticed, slowest n1" in summary(verdict, directory="r", verbose=True, width=200)
    assert "<td>reconnected</td>" in render_run_report(scenario(), partitioned(), verdict, "r")


def test_peer_lists_are_not_compared_if_the_overlay_was_not_observed():
    events = [event | {"graph": None} if "graph" in event else event for event in partitioned()]
    verdict = judge(scenario(), events).to_json()
    assert not verdict["reported_peers"]["mesh"]["without_traffic"]
    assert "not compared" in summary(verdict, directory="r", verbose=True)


def test_peer_loss_counts_as_detected_if_the_peer_list_drops_the_killed_node_by_the_next_sample():
    def facts(t, node):
        if 8 <= t < 14:
            return "refused" if node == "n2" else {"graph:mesh": ""}
        return {"graph:mesh": "n1 n2"}

    events = Journal(World(names(2), facts), 18).kill(7.9, 14, ["n2"]).events()
    found = judge(scenario(), events).reported_peers["mesh"]
    assert {node: one["noticed"] for node, one in found["detection"].items()} == {"n1": 1}
    assert not found["without_traffic"]
