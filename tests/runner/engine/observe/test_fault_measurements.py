"""Scheduling of link, resource, DNS and connection measurements around faults."""

import time

import pytest

from faults.model import NetworkModel
from runner.engine.observe.fault_measurements import Measurements
from runner.measurements.dns import CONTROL
from runner.measurements.measurement import SETTLE_S
from runner.networks.agents.link import LinkError
from runner.plan.changes import changes
from runner.plan.model import PlannedChange
from tests.builders.plans import plan, step


class Clock:
    def __init__(self):
        self.at = 0.0

    def now(self):
        return self.at + 100.0

    def timeline(self):
        return self.at

    def from_monotonic(self, at):
        return at


class Fleet:
    """Records every request and responds to it."""

    def __init__(self):
        self.hello = {"capabilities": {"links": "netem"}}
        self.asked = []
        self.fails = self.has_indirect_connections = False
        self.streams, self.more = [], {}
        self.several, self.unlisted, self.unreachable = False, frozenset(), frozenset()

    def host_of(self, name):
        return "here"

    def request(self, do, **fields):
        self.asked.append((do, fields))
        if self.fails:
            raise LinkError("the agent is tired")
        answers = {
            "measure": lambda: {"at": 1.0, "until": 2.0, "late_s": 0.001, "pairs": {"a b": {}}},
            "usage": lambda: {n: {"at": 1.0, "cpu_s": 0.5} for n in fields["nodes"]},
            "resolve": lambda: {h: {"answered": True, "why": "ok"} for h in fields["hosts"]},
            "streams": lambda: {"at": 3.0, "streams": self.streams, **self.more},
            "processes": lambda: {"at": 3.0, "nodes": {n: [] for n in fields["nodes"]}},
            "clock": lambda: {n: {"offset_ns": 0} for n in fields["nodes"]},
        }
        return answers[do]()


class Run:
    """A plan that is played through by hand."""

    def __init__(self, *steps):
        self.plan = plan(*steps)
        self.names = tuple(n.name for n in self.plan.nodes)
        self.clock, self.fleet, self.journal = Clock(), Fleet(), []
        self.measurements = Measurements(
            self.fleet, self.clock, self.names, 7, lambda event, **f: self.journal.append((event, f))
        )
        self.measurements.schedule_baselines(self.plan)
        self.left = changes(self.plan)

    def play(self, until):
        """Advance the time in small steps, processing responses as they arrive."""
        while self.clock.at < until:
            if self.left and self.left[0].at_s <= self.clock.at:
                change = self.left.pop(0)
                self.measurements.on_change(change, self.plan, self.left[0].at_s if self.left else None)
            self.step()
            self.clock.at = round(self.clock.at + 0.05, 2)

    def step(self):
        self.measurements.run_due()
        end = time.monotonic() + 5
        while self.measurements._background.busy and time.monotonic() < end:
            self.measurements._background.deliver_results()
            time.sleep(0.001)

    def requests(self, do):
        return [f for d, f in self.fleet.asked if d == do]

    def events(self, name):
        return [f for e, f in self.journal if e == name]


def test_links_are_measured_once_before_twice_during_and_once_after_a_fault():
    run = Run(step("bad", "link", {"from": "n1", "to": "n2", "loss": "30%"}, "10s", "8s"))
    run.play(9.0)
    (base,) = run.requests("measure")
    assert (base["pairs"], base["count"], base["monitor"]) == ([["n1", "n2"]], 400, True)
    run.play(15.0)
    assert len(run.requests("measure")) == 2
    run.play(17.5)
    assert len(run.requests("measure")) == 3
    run.play(25.0)
    checks = run.events("links_check")
    assert [c["trial"] for c in checks] == [None, "bad", "bad", "bad"]
    assert checks[1]["without"] == {"n1 n2": {}}
    assert (checks[1]["by"], checks[1]["from"], checks[1]["to"]) == ("netem", 1.0, 2.0)
    assert len(run.requests("measure")) == 4


def test_links_are_measured_again_only_if_their_impairments_change():
    run = Run(
        step("bad", "link", {"from": "n1", "to": "n2", "loss": "30%"}, "5s", "20s"),
        step("off", "pause", "n4", "8s", "3s"),
        step("more", "link", {"from": "n1", "to": "n2", "delay": "50ms"}, "15s", "5s"),
    )
    run.play(14.0)
    assert [c["trial"] for c in run.events("links_check")] == [None, "bad"]
    run.play(19.0)
    # The two measurements run concurrently, so either may finish first.
    assert sorted(c["trial"] for c in run.events("links_check")[2:]) == ["bad", "more", "more"]
    without = {c["trial"]: c["without"]["n1 n2"] for c in run.events("links_check")[2:]}
    assert without == {"bad": {"delay_s": 0.05}, "more": {"loss": 0.3}}


def test_failed_measurement_is_journalled_and_retried_in_the_next_phase():
    run = Run(
        step("bad", "link", {"from": "n1", "to": "n2", "loss": "30%"}, "5s", "20s"),
        step("off", "pause", "n4", "8s", "3s"),
    )
    run.play(4.0)
    run.fleet.fails = True
    run.play(7.0)
    assert run.events("missed") == [{"what": "measurement", "why": "the agent is tired"}]
    run.fleet.fails = False
    run.play(10.0)
    assert [c["trial"] for c in run.events("links_check")] == [None, "bad"]


def test_missed_measurement_is_journalled_if_a_fault_is_too_short_to_measure_links():
    run = Run(step("bad", "link", {"from": "n1", "to": "n2", "rate": "1mbit"}, "10s", "1s"))
    run.play(12.0)
    assert [m["why"] for m in run.events("missed")] == [
        "the phase is too short to measure the links affected by 'bad': 0.4 s"
    ]


def test_bandwidth_is_probed_in_every_link_measurement_including_after_the_heal():
    run = Run(step("bad", "link", {"from": "n1", "to": "n2", "rate": "1mbit"}, "10s", "8s"))
    run.play(25.0)
    assert [r["rate"] for r in run.requests("measure")] == [1e6] * 4


def test_flapping_link_fault_is_measured_in_every_flap():
    run = Run(step("bad", "link", {"from": "n1", "to": "n2", "loss": "30%"}, "5s", "20s", flap=("8s", "4s")))
    run.play(30.0)
    assert [c["trial"] for c in run.events("links_check")] == [None, *["bad"] * 6]


def test_fault_active_at_the_end_of_a_run_is_measured_after_the_final_heal():
    run = Run(step("bad", "link", {"from": "n1", "to": "n2", "loss": "30%"}, "5s", "rest"))
    run.play(9.0)
    run.measurements.end()
    assert not run.measurements.busy
    run.measurements.on_change(PlannedChange(9.0, "heal-3", NetworkModel(run.names)), run.plan, None)
    assert run.measurements.busy
    run.play(9.0 + SETTLE_S + 0.1)
    assert not run.measurements.busy
    last = run.requests("measure")[-1]
    assert len(run.events("links_check")) == 3
    assert last["over"] <= 2.5


def test_resource_usage_is_sampled_once_before_twice_during_and_twice_after_a_fault():
    run = Run(step("slow", "starve", {"of": "n1", "cpu": "20%"}, "10s", "8s"))
    seen = []
    for until in (9.0, 11.0, 17.0, 18.0, 18.6, 25.0):
        run.play(until)
        seen.append(len(run.events("usage_check")))
    assert seen == [1, 2, 2, 3, 4, 5]
    assert all(r["nodes"] == ["n1"] for r in run.requests("usage"))
    assert run.events("usage_check")[0]["nodes"] == {"n1": {"at": 1.0, "cpu_s": 0.5}}


def test_disk_throughput_is_measured_while_the_fault_is_active():
    run = Run(step("slow", "starve", {"of": "n1", "disk": "1MiB/s"}, "10s", "8s"))
    seen = []
    for until in (9.0, 11.0, 16.0, 17.0, 18.0, 18.6, 25.0):
        run.play(until)
        seen.append([bool(r["speeds"]) for r in run.requests("usage")])
    assert seen[-1] == [True, True, True, False, True, True]
    assert [len(s) for s in seen] == [1, 2, 2, 3, 4, 5, 6]
    assert run.requests("usage")[0]["speeds"] == {"n1": 1 << 20}


def test_missed_measurement_is_journalled_if_a_fault_is_too_short_to_measure_disk_throughput():
    run = Run(step("slow", "starve", {"of": "n1", "disk": "1MiB/s"}, "10s", "1s"))
    run.play(11.0)
    assert [bool(r["speeds"]) for r in run.requests("usage")] == [True, False, False]
    assert [m["why"] for m in run.events("missed")] == [
        "the phase is too short to measure disk throughput for 'slow'"
    ]


def by_twos(fields):
    """Return the nodes of each check, sorted, since both are queried concurrently."""
    return [sorted(f["node"] for f in fields[i : i + 2]) for i in range(0, len(fields), 2)]


def test_dns_probes_include_an_unaffected_control_name():
    run = Run(step("names", "dns", {"of": ["n1", "n2"], "fail": "api.example"}, "10s", "8s"))
    run.play(25.0)
    requests = run.requests("resolve")
    assert by_twos(requests) == [["n1", "n2"]] * 4
    assert all(a["hosts"] == ["api.example", CONTROL] for a in requests)
    assert by_twos(run.events("dns_check")) == [["n1", "n2"]] * 4
    assert run.events("dns_check")[2]["asked"] == pytest.approx(110.4, abs=0.06)


def test_connections_are_counted_shortly_before_and_after_a_reset():
    run = Run(step("gone", "reset", {"between": ["n1", "n2"]}, "10s"))
    run.fleet.streams = [
        ["n1", "n2", "4000>5000", 7],
        ["n2", "n1", "5000>4000", 9],
        ["n1", "n2", "4001>5000", 1],
    ]
    run.play(9.7)
    assert not run.requests("streams")
    run.play(10.0)
    (before,) = run.requests("streams")
    assert before["of"]["blocks"] == [["n1"], ["n2"]]
    run.fleet.streams = [["n2", "n1", "5000>4001", 1]]
    run.play(11.0)
    (check,) = run.events("reset_check")
    assert (check["trial"], check["before"], check["left"]) == ("gone", 2, [("n1", "n2")])


def test_only_measurements_relevant_to_the_faults_are_requested():
    run = Run(step("split", "partition", "halves", "5s", "5s"), step("down", "kill", "n1", "12s", "3s"))
    run.play(20.0)
    assert {do for do, _ in run.fleet.asked} == {"streams", "processes"}


def test_connections_across_a_cut_are_sampled_while_the_cut_is_active_and_journalled_once():
    run = Run(step("split", "cut", {"between": ["n1", "n2"]}, "5s", "5s"))
    run.fleet.streams = [["n1", "n2", "4000>5000", 7]]
    run.play(5.3)
    assert not run.requests("streams")
    run.play(9.7)
    assert not run.events("streams")
    run.play(20.0)
    assert {(*f["of"]["blocks"][0], *f["of"]["cut"][0]) for f in run.requests("streams")} == {
        ("n1", "n2", 0, 0)
    }
    (event,) = run.events("streams")
    assert (event["trial"], event["moved"], event["idle"]) == ("split", [], 1)


def test_clocks_are_measured_during_the_skew_and_after_heal():
    run = Run(step("late", "clock", {"of": "n1", "offset": "-5s"}, "5s", "5s"))
    seen = []
    for until in (5.0, 6.0, 10.0, 11.0, 20.0):
        run.play(until)
        seen.append(len(run.events("clock_check")))
    assert seen == [0, 1, 2, 3, 3]
    assert all(f["nodes"] == ["n1"] for f in run.requests("clock"))


def test_failed_process_check_is_journalled():
    run = Run(step("down", "kill", "n1", "5s", "3s"))
    run.fleet.fails = True
    run.play(7.0)
    assert run.events("missed") == [{"what": "measurement", "why": "the agent is tired"}]


@pytest.mark.parametrize(
    ("arrives_s", "took_s", "moved"), [(9, 0.01, [("n1", "n2")]), (9, 0.2, []), (6, 0.01, [])]
)
def test_datagram_that_crosses_a_cut_disproves_it_unless_in_flight_or_read_after_the_heal(
    arrives_s, took_s, moved
):
    run = Run(step("split", "cut", {"between": ["n1", "n2"]}, "5s", "5s"))
    run.fleet.more = {"datagrams": [["n1", "n2", "1>2 udp", 7]]}
    run.play(arrives_s)
    run.fleet.more = {"datagrams": [["n1", "n2", "1>2 udp", 8]], "at": 109.85, "took_s": [took_s]}
    run.play(11)
    assert run.events("streams")[0]["moved"] == moved


@pytest.mark.parametrize(("length", "ends_at"), [("500ms", None), ("60s", 1.2), ("60s", 5.0), ("4s", None)])
def test_nat_bypass_check_runs_exactly_once_even_if_the_partition_ends_early(length, ends_at):
    run = Run(step("apart", "isolate", "n1", "1s", length))
    run.fleet.several = True
    run.fleet.more = {"udp_unidentified": [["n1", "out", 9, 9, "aa", 1], ["n2", "in", 9, 9, "bb", 1]]}
    if ends_at:
        run.play(ends_at)
        run.measurements.end()
        run.left = [PlannedChange(ends_at, "heal", NetworkModel(run.names))]
    run.play(8.0)
    (event,) = run.events("streams")
    assert [bypass[:2] for bypass in event["beyond"]] == [("n1", "n2")]
    assert [check["done"] for check in run.events("nat_check")] == [False, True]
    assert not run.measurements.busy


@pytest.mark.parametrize(
    "outage", [{"fails": True}, {"unreachable": frozenset("h")}], ids=["error", "host away"]
)
@pytest.mark.parametrize(("ends_at", "done"), [(4.7, [False, True]), (7.0, [False, True]), (99.0, [False])])
def test_nat_check_is_retried_until_it_has_two_samples_from_every_host(outage, ends_at, done):
    run = Run(step("apart", "isolate", "n1", "1s", "4s"), step("off", "pause", "n4", "8s", "1s"))
    run.fleet.several = True
    vars(run.fleet).update(outage)
    run.play(min(ends_at, 12.0))
    assert [check["done"] for check in run.events("nat_check")] == [False]
    if ends_at < 12.0:
        run.fleet.fails, run.fleet.unreachable = False, frozenset()
    run.play(12.0)
    assert [check["done"] for check in run.events("nat_check")] == done


def test_nat_bypass_check_finishes_in_the_first_seconds_of_a_long_partition_and_is_not_repeated():
    run = Run(step("apart", "isolate", "n1", "1s", "60s"))
    run.fleet.several = True
    run.play(7.0)
    assert [check["done"] for check in run.events("nat_check")] == [False, True]
    run.play(62.0)
    assert (len(run.events("streams")), len(run.events("nat_check"))) == (2, 2)
