"""Planning of traffic shaping, resource limits, DNS failures and connection resets."""

from dataclasses import replace

import pytest

from faults.fields import Targets
from faults.model import LinkCondition
from runner.networks.description import Links
from runner.plan.changes import changes, model_at, phases
from runner.plan.membership import healthy_model
from runner.plan.model import PlanError
from runner.plan.planner import make
from runner.plan.render.formats import as_json, svg, text
from runner.plan.shaping import count_degraded_links
from tests.builders.plans import nodes, plan, scenario, step

EU_US = Links(
    between=(Targets(zone=("eu",)), Targets(zone=("us",))),
    delay="40ms",
    jitter="4ms",
    loss="0.1%",
)


def linked(*steps, links=(EU_US,), zones=None, count=4, **rest):
    """A plan on a network whose links are not perfect."""
    whole = scenario(*steps, **rest)
    infos = nodes(count)
    if zones:
        infos = [replace(n, zone=zones[i % len(zones)]) for i, n in enumerate(infos)]
    return make(replace(whole, network=replace(whole.network, links=tuple(links))), infos, 7)


def refused(*steps, **rest):
    with pytest.raises(PlanError) as error:
        linked(*steps, **rest)
    return [p.text for p in error.value.problems]


def test_base_link_conditions_apply_before_during_and_after_a_fault():
    planned = linked(step("slow", "link", {"of": "n1", "delay": "100ms"}, "10s", "20s"))
    normal = healthy_model(planned, 0)
    assert normal.link("n1", "n2") == EU_US.condition()
    assert normal.link("n1", "n3") == LinkCondition()
    assert model_at(planned, 5).describe() == model_at(planned, 30).describe() == normal.describe() != {}
    during = model_at(planned, 10)
    assert during.link("n1", "n2").delay_s == 0.14
    assert during.link("n1", "n3").delay_s == 0.1
    assert during.link("n4", "n3") == EU_US.condition()
    assert changes(planned)[-1].model.describe() == normal.describe()


def test_delays_of_overlapping_base_link_conditions_add_up():
    more = Links(between=(Targets(of=("n1",)), Targets(of=("n2",))), delay="10ms")
    assert healthy_model(linked(links=[EU_US, more]), 0).link("n2", "n1").delay_s == 0.05


def test_late_starting_node_gets_the_base_link_conditions():
    start = step("join", "start", "j1", "10s")
    late = Links(between=(Targets(), Targets()), delay="20ms")
    whole = scenario(start, waits=["j1"])
    planned = make(replace(whole, network=replace(whole.network, links=(late,))), nodes(3, waits=["j1"]), 1)
    assert "j1" not in model_at(planned, 9).nodes
    assert model_at(planned, 11).link("j1", "n1").delay_s == 0.02


def test_region_set_assigns_delays_by_node_zone():
    planned = linked(links=[Links(use="europe")], zones=["eu-west-1", "eu-north-1"])
    assert healthy_model(planned, 0).link("n1", "n2").delay_s == 0.0205
    assert healthy_model(planned, 0).link("n1", "n3") == LinkCondition()
    [warning] = refused(links=[Links(use="europe")])
    assert warning.startswith(
        "links: zone 'eu' (n1, n3) is not a region of 'europe', which has eu-west-1, eu-"
    )
    [warning] = refused(links=[Links(use="world")], zones=[""])
    assert "n1, n2, n3 and 1 more: no zone" in warning


def test_base_link_condition_that_matches_no_node_is_rejected():
    no_nodes = Links(between=(Targets(zone=("mars",)), Targets()), loss="10%")
    assert refused(links=[no_nodes]) == ["links: {zone: mars}: no node matches"]


def test_link_resource_and_dns_faults_do_not_change_components_or_quorum():
    planned = linked(
        step("bad", "link", {"loss": "50%", "delay": "1s"}, "10s", "20s"),
        step("poor", "starve", {"cpu": "5%", "memory": "64MiB", "disk": "full"}, "10s", "20s"),
        step("names", "dns", {"fail": "a.example"}, "10s", "20s"),
    )
    assert [len(p.components) for p in phases(planned)] == [1, 1, 1]
    assert all(p.quorate for p in phases(planned))


def test_connection_reset_is_planned_as_an_event_without_state_change():
    planned = plan(step("r", "reset", {"between": ["n1", ["n2", "n3"]]}, "10s"))
    [change] = [c for c in changes(planned) if c.events]
    assert (change.at_s, change.model.describe()) == (10, {})
    blocks = [["n1"], ["n2", "n3"]]
    assert change.events == ({"do": "reset", "pairs": {"blocks": blocks, "pairs": [[0, 1]]}},)
    rolled = plan(step("r", "reset", {"between": [["n1", "n2"], "nodes"]}, "10s", roll="5s"))
    assert [c.at_s for c in changes(rolled) if c.events] == [10, 15]


def test_validation_warns_about_a_delay_on_fully_partitioned_links():
    split = step("split", "partition", {"sides": [["n1", "n2"], "rest"]}, "10s", "20s")
    between = {"between": [["n1", "n2"], ["n3", "n4"]], "delay": "50ms"}
    within = step("slow", "link", between, "12s", "10s")
    message = "slow: the fault has no effect: other faults cut its links for its whole duration"
    assert message in plan(split, within, count=4).warnings
    assert message in linked(split, within).warnings
    for other in (
        step("slow", "link", between, "12s", "30s"),
        step("slow", "link", {**between, "between": [["n1"], ["n2", "n3"]]}, "12s", "10s"),
    ):
        assert not plan(split, other, count=4).warnings


def test_validation_warns_if_a_stricter_limit_makes_a_bandwidth_limit_ineffective():
    narrow = step("narrow", "link", {"rate": "1mbit"}, "10s", "20s")
    wide = step("wide", "link", {"of": "n1", "rate": "10mbit"}, "10s", "20s")
    [warning] = plan(narrow, wide).warnings
    assert warning == "wide: the fault has no effect: overlapping faults already have the same effect"


def test_validation_warns_that_a_long_link_delay_also_delays_heartbeats():
    def late(*steps, **rest):
        return [w for w in linked(*steps, **rest).warnings if "are delayed by" in w]

    slow = step("slow", "link", {"delay": "200ms", "jitter": "10ms"}, "10s", "20s")
    [warning] = late(slow)
    assert warning.startswith(
        "slow: packets, including Seatrial's heartbeats, are delayed by up to 0.254s one way"
    )
    assert not late(slow, links=())
    more = step("more", "link", {"of": "n1", "delay": "100ms"}, "15s", "5s")
    assert late(slow, more, links=())[0].startswith(
        "slow, more: packets, including Seatrial's heartbeats, are delayed by up to 0.31s one way"
    )
    moon = Links(between=(Targets(), Targets()), delay="1300ms")
    assert late(links=[moon])[0].startswith(
        "links: packets, including Seatrial's heartbeats, are delayed by up to 1.3s one way"
    )


def test_validation_warns_about_a_very_low_loss_rate_or_memory_limit():
    def warnings_for(kind, written):
        return plan(step("x", kind, written, "10s", "20s")).warnings

    [rare] = warnings_for("link", {"loss": "0.5%", "duplicate": "5%"})
    assert rare.startswith("x: a loss rate of 0.5% is very low")
    assert not warnings_for("link", {"loss": "2%"})
    [small] = warnings_for("starve", {"memory": "8MiB..12MiB"})
    assert small.startswith("x: 8.")
    assert small.endswith("less than most programs need to start: expect an OOM kill")
    assert not warnings_for("starve", {"memory": "64MiB", "cpu": "1%"})


def test_validation_warns_if_a_fault_is_too_short_to_measure():
    for kind, written in (
        ("link", {"loss": "5%"}),
        ("starve", {"cpu": "5%"}),
        ("dns", {"fail": "a.example"}),
    ):
        [warning] = plan(step("x", kind, written, "10s", "900ms")).warnings
        assert "too short to verify that it took effect (minimum: 1s)" in warning
        assert not plan(step("x", kind, written, "10s", "1s")).warnings


def test_degraded_links_are_counted_relative_to_the_base_conditions():
    planned = linked(
        step("slow", "link", {"of": "n1", "delay": "100ms"}, "10s", "20s"),
        step("jam", "link", {"from": "n2", "to": "n4", "rate": "1mbit"}, "20s", "20s"),
    )
    assert [count_degraded_links(p, planned) for p in phases(planned)] == [0, 6, 7, 1, 0]


EVERYTHING = [
    step(
        "bad",
        "link",
        {
            "between": [{"zone": "eu"}, "n2"],
            "delay": "50ms",
            "jitter": "5ms",
            "loss": "2%",
            "rate": "10mbit",
            "duplicate": "3%",
            "reorder": "25%",
            "corrupt": "2.5%",
        },
        "10s",
        "20s",
        onset="4s",
    ),
    step("far", "link", {"of": "n3", "delay": "75ms"}, "35s", "10s"),
    step("poor", "starve", {"of": "n1", "cpu": "20%", "memory": "512MiB", "disk": "1MiB/s"}, "50s", "10s"),
    step("full", "starve", {"pick": 1, "disk": "full", "cpu": "10%..30%"}, "65s", "10s"),
    step("names", "dns", {"of": ["n1", "n2"], "fail": ["a.example", "b.example"]}, "80s", "10s"),
    step("drop", "reset", {"from": "n1", "to": "nodes"}, "95s"),
]


def test_plan_text_shows_every_fault_parameter():
    output = " ".join(text(linked(*EVERYTHING), 100).split())
    for expected in (
        "between {zone: eu} and {zone: us}: delay 40ms, jitter 4ms, loss 0.1% one way (8 links)",
        "bad: link between: [{zone: eu}, n2], delay: 50ms, jitter: 5ms, loss: 2%, rate: 10mbit, "
        "duplicate: 3%, reorder: 25%, corrupt: 2.5% from 10s",
        "far: link delay: 75ms, on n3",
        "cpu 20%",
        "memory 512MiB",
        "disk 1MiB/s",
        "full: starve disk: full, {pick: 1}",
        "dns fail: [a.example, b.example], on [n1, n2]",
        "reset from: n1, to: nodes",
        "1 starved",
        "2 with DNS failures",
        "6 degraded links",
    ):
        assert expected in output


def test_plan_text_shows_the_parameters_of_unscheduled_steps():
    waits = {"when": object(), "within": "5s"}
    poor = step("poor", "starve", {"cpu": "10%..30%", "memory": "1GiB"}, None, "5s", **waits)
    wrong = step("wrong", "clock", {"offset": "-2s..+3s", "drift": "+500ppm"}, None, "5s", **waits)
    output = text(plan(poor, wrong))
    for line in ("cpu 10%..30%", "memory 1GiB", "offset -2s..+3s", "drift +500ppm"):
        assert f"      {line}\n" in output


def test_plan_text_with_all_shaping_faults_matches_the_snapshot(snapshot):
    assert text(linked(*EVERYTHING), 100) == snapshot


def test_plan_text_lists_every_delay_between_the_regions_in_use():
    planned = linked(links=[Links(use="europe")], zones=["eu-west-1", "eu-north-1", "eu-south-1"])
    output = " ".join(text(planned).split())
    assert (
        "regions of 'europe', one way: eu-west-1 – eu-north-1 20.5ms, eu-west-1 – eu-south-1 17ms, "
        "eu-north-1 – eu-south-1 16ms" in output
    )
    one = linked(links=[Links(use="europe")], zones=["eu-west-1"])
    assert "all nodes in eu-west-1" in text(one)


def test_shaping_faults_render_as_json_and_svg():
    planned = linked(*EVERYTHING)
    data = as_json(planned)
    assert data["phases"][0]["state"] == healthy_model(planned, 0).describe()
    assert [t["kind"] for t in data["trials"]] == ["link", "link", "starve", "starve", "dns", "reset"]
    assert svg(planned).count("<rect") > 10


def test_link_rules_from_a_gradual_onset_are_merged():
    planned = plan(
        step("x", "link", {"between": ["nodes", "nodes"], "loss": "5%"}, "10s", "20s", onset="10s"), count=12
    )
    assert len(model_at(planned, 25).rules) <= 12
    assert model_at(planned, 25).describe()["links"]["shaped"] == [[0, 0, {"loss": 0.05}]]
    half = model_at(planned, 15)
    links = [(a, b) for a in half.nodes for b in half.nodes if a != b and half.link(a, b)]
    assert 0 < len(links) < 132
    assert all(half.link(b, a).loss == 0.05 for a, b in links)


def test_degraded_link_count_excludes_self_links():
    planned = plan(step("x", "link", {"loss": "5%"}, "10s", "20s"), count=4)
    assert [count_degraded_links(p, planned) for p in phases(planned)] == [0, 12, 0]
