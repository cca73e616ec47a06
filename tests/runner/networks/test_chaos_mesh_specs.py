"""Chaos Mesh specs cover exactly the desired partitions and link impairments."""

import pytest

from faults.model import LinkCondition, NetworkModel
from runner.networks.description import Network
from runner.networks.drivers import unsupported_conditions
from runner.networks.kubernetes import chaos_mesh_specs

NAMES = ("a", "b", "c", "d")
HEALTHY = NetworkModel(NAMES)


def specs(model: NetworkModel):
    return chaos_mesh_specs.specs(model.describe(), lambda nodes: {"pods": {"net": sorted(nodes)}})


def ends(spec):
    source, target = (end["selector"]["pods"]["net"] for end in (spec, spec["target"]))
    return source, target


def pairs(made):
    """The ordered pairs that resources cut, as Chaos Mesh reads them."""
    cut = set()
    for spec in (s for s in made if s["action"] == "partition"):
        sources, targets = ends(spec)
        assert not set(sources) & set(targets), "a pod would be cut from itself"
        cut |= {(a, b) for a in sources for b in targets}
        cut |= {(b, a) for a in sources for b in targets if spec["direction"] == "both"}
    return cut


def test_healthy_network_needs_no_chaos_mesh_resource():
    assert specs(HEALTHY) == []


def test_symmetric_partition_is_a_single_bidirectional_resource():
    (one,) = specs(HEALTHY.with_cut("ab", "cd").with_cut("cd", "ab"))
    assert (one["action"], one["direction"], one["mode"], ends(one)) == (
        "partition",
        "both",
        "all",
        (["a", "b"], ["c", "d"]),
    )


@pytest.mark.parametrize(
    "cuts",
    [
        [("a", "bcd")],
        [("ab", "cd"), ("c", "a")],
        [("abcd", "abcd")],
        [("ab", "ab"), ("d", "abc"), ("abc", "d")],
    ],
    ids=["one-way", "crossing", "everybody-alone", "inner"],
)
def test_chaos_mesh_specs_cut_the_same_node_pairs_as_the_network_model(cuts):
    model = HEALTHY
    for sources, targets in cuts:
        model = model.with_cut(sources, targets)
    assert pairs(specs(model)) == {(a, b) for a in NAMES for b in NAMES if model.is_cut(a, b)}


def test_all_impairments_of_a_link_are_combined_into_a_single_one_way_netem_resource():
    condition = LinkCondition(delay_s=0.05, jitter_s=0.01, loss=0.125, duplicate=0.01)
    (one,) = specs(HEALTHY.with_link("a", "bc", condition))
    assert (one["action"], one["direction"], ends(one)) == ("netem", "to", (["a"], ["b", "c"]))
    assert one["delay"] == {"latency": "50000us", "jitter": "10000us"}
    assert (one["loss"], one["duplicate"]) == ({"loss": "12.5"}, {"duplicate": "1"})
    assert "corrupt" not in one


def test_rate_and_reorder_are_reported_as_unsupported_only_with_chaos_mesh():
    condition = LinkCondition(delay_s=1, reorder=0.1, rate_bit_s=1e6)
    by_it = Network("kubernetes", (), place={"mechanism": chaos_mesh_specs.NAME})
    assert [text.split("'")[1] for text in unsupported_conditions(by_it, condition)] == ["rate", "reorder"]
    assert unsupported_conditions(by_it, LinkCondition(delay_s=1)) == []
    assert unsupported_conditions(Network("kubernetes", ()), condition) == []


def test_latest_failure_message_is_extracted_from_the_chaos_mesh_status():
    def record(*events):
        return {"events": [{"type": kind, "timestamp": at, "message": text} for kind, at, text in events]}

    records = [record(("Failed", "2", "no ipset"), ("Succeeded", "3", "")), record(("Failed", "1", "old"))]
    assert (
        chaos_mesh_specs.last_failure({"status": {"experiment": {"containerRecords": records}}}) == "no ipset"
    )
    assert chaos_mesh_specs.last_failure({}) == ""
