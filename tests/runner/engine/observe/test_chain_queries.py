"""Journal events for re-read pre-fault blocks, empty slots and the final chain audit."""

import pytest

from tests.builders.polled_chains import PolledChains, main_chain
from tests.builders.simulated_engine import simulated_run


def with_fault(*args, **options):
    chains = PolledChains(*args, **options)
    chains.write("step", trial="hit", start=3.2, end=6.2)
    return chains


def rewritten(node, height, t):
    return "other" if node == "n2" and t > 5 and height <= 6 else f"main{height}"


def test_pre_fault_block_is_read_again_once_after_the_fault():
    chains = with_fault(rewritten).run(15)
    assert chains.reported("n1", "confirmed") == chains.reported("n1", "confirmed", 6.2) == [[6, "main6"]]
    assert chains.reported("n2", "confirmed") == []
    assert [6, "other"] in chains.reported("n2")


def test_pre_fault_block_is_not_queried_until_a_wiped_node_has_caught_up():
    chains = with_fault(tip=lambda node, t: 1 if node == "n2" and 4 < t < 20 else int(2 * t))
    assert chains.run(19).reported("n2", "confirmed") == []
    assert chains.run(21).reported("n2", "confirmed") == [[6, "main6"]]


def test_pre_fault_blocks_are_reread_repeatedly_if_the_scenario_expects_an_intact_prefix():
    chains = with_fault(expect=[{"always": "prefix_intact"}]).run(30)
    assert [6, "main6"] in chains.reported("n1", "confirmed", 28)


def test_chain_tip_is_journalled_again_after_a_node_restart_even_if_unchanged():
    chains = PolledChains(tip=lambda node, t: 4, by_height=False).run(3)
    chains.write("started", node="n1", why="restart")
    assert chains.run(3.5).events[-1]["nodes"] == {
        "n1": {"facts": {"finalized": [4, "main4"]}, "confirmed": {"finalized": [[4, "main4"]]}}
    }


def interleaved(node, t):
    """n1 has its tips at odd heights, the others at even ones."""
    return 2 * int(t) + 10 + (node == "n1")


def empty(points):
    return [height for height, digest in points if digest == "empty"]


def test_missing_block_between_two_served_blocks_is_recorded_as_an_empty_slot():
    chains = PolledChains(lambda node, h, t: f"x{h}" if h % 2 == (node == "n1") else None, interleaved).run(
        12
    )
    for points in (chains.reported("n1"), chains.audit()["n1"]["points"]):
        assert {height % 2 for height in empty(points)} == {0}


@pytest.mark.parametrize(
    "failure",
    [
        pytest.param(lambda h, tip, t: h < tip and 404, id="pruned"),
        pytest.param(lambda h, tip, t: tip - 6 < h < tip and t % 8 > 7 and 404, id="briefly missing"),
        pytest.param(lambda h, tip, t: h % 2 == 0 and 503, id="server error"),
        pytest.param(lambda h, tip, t: h % 2 == 0 and 429, id="rate limit"),
    ],
)
def test_pruned_blocks_and_query_errors_are_not_recorded_as_empty_slots(failure):
    def block(node, height, t):
        return (node == "n1" and failure(height, interleaved(node, t), t)) or main_chain(node, height, t)

    chains = PolledChains(block, interleaved).run(30)
    assert empty(chains.reported("n1") + chains.audit()["n1"]["points"]) == []


def test_final_audit_reads_blocks_from_before_the_fault_and_at_a_shared_height_and_reports_failed_reads():
    chains = with_fault(rewritten, lambda node, t: None if node == "n3" and t > 9 else int(2 * t)).run(500)
    nodes = chains.audit()
    assert {1, 6, 1000} <= dict(nodes["n1"]["points"]).keys()
    assert len(nodes["n1"]["points"]) == nodes["n1"]["asked"] <= 7
    assert [6, "other"] in nodes["n2"]["points"]
    assert (nodes["n3"]["points"], nodes["n3"]["why"]) == ([], "height 18: refused")


def test_signal_cuts_the_final_audit_short_and_the_heal_still_runs(monkeypatch, tmp_path):
    with simulated_run(monkeypatch, tmp_path, timeline=[{"at": "1s", "for": "2s", "isolate": "n1"}]) as run:
        run.hosts._fetch = lambda **_: run.live.stop.ask("Ctrl-C") or {}
        assert run.end()[0] == "plan"
        assert len(run.hosts.of("fetch")) == 1
        assert [e["event"] for e in run.written if e["event"] in ("audit", "heal")] == ["audit", "heal"]


@pytest.mark.parametrize("fact", ["finalized", "head"])
def test_height_0_without_a_hash_is_a_value_only_after_a_block(fact):
    chains = PolledChains(
        lambda node, height, t: "h" * height, lambda node, t: 3 if 2 < t < 4 else 0, fact=fact
    ).run(6)
    reports = (event["nodes"].get("n1", {}).get("facts", {}) for event in chains.events)
    assert [one[fact] for one in reports if fact in one] == [[3, "hhh"], 0]
