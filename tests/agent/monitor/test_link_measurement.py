"""Link measurement detects each kind of impairment, applied by independent tools."""

import os
import signal
import socket
import threading
import time

import pytest

from faults.agent.monitor.probes.flow_stats import HEAD, LEAST, Flow, packet, parse_header
from faults.agent.monitor.probes.tolerances import ProbeTolerances
from faults.agent.protocol.reply import Refused
from tests.agent.impaired_links import detour, loses, narrows, pair_figures
from tests.builders.monitor_lab import Lab, address, possible

pytestmark = [
    pytest.mark.lab,
    pytest.mark.skipif(not possible(), reason="network namespaces cannot be created here"),
]


@pytest.fixture
def lab():
    instance = Lab(4)
    yield instance
    instance.close()


def test_healthy_link_shows_no_impairment(lab, monitor):
    found = monitor.ask("measure", pairs=[["n0", "n1"], ["n1", "n0"]], count=200, over=0.5)
    assert found["at"] < found["until"] < time.monotonic()
    for a, b in ((0, 1), (1, 0)):
        one = pair_figures(found, a, b)
        assert (one["sent"], one["received"], one["duplicated"], one["corrupted"]) == (200, 200, 0, 0)
        assert (one["reordered"], one["rate_bit_s"], one["doubt"]) == (0, None, None)
        assert (
            one["delay_s"]["min"]
            <= one["delay_s"]["median"]
            <= one["delay_s"]["p90"]
            <= one["delay_s"]["max"]
        )
        assert one["delay_s"]["median"] < 0.02


def test_loss_is_measured_only_on_the_affected_pair_and_direction(lab, monitor):
    loses(lab, 0, 1, 0.3)
    found = monitor.ask("measure", pairs=[["n0", "n1"], ["n1", "n0"], ["n2", "n1"]], count=400, over=1.0)
    assert 0.2 < 1 - pair_figures(found, 0, 1)["received"] / 400 < 0.4
    assert pair_figures(found, 1, 0)["received"] == pair_figures(found, 2, 1)["received"] == 400


@pytest.mark.root
def test_delay_and_jitter_show_in_the_quantiles(lab, monitor):
    detour(lab, 0, 1, lambda rng, n: [(0.05 + rng.uniform(-0.02, 0.02), False)])
    found = monitor.ask("measure", pairs=[["n0", "n1"], ["n1", "n0"]], count=300, over=1.0)
    delay = pair_figures(found, 0, 1)["delay_s"]
    assert pair_figures(found, 0, 1)["received"] == 300
    assert 0.04 < delay["median"] < 0.07
    assert 0.005 < delay["p90"] - delay["median"] < 0.04
    assert pair_figures(found, 1, 0)["delay_s"]["median"] < 0.02


@pytest.mark.root
def test_measurement_waits_for_delayed_packets_up_to_the_wait_limit(lab, monitor):
    detour(lab, 0, 1, lambda rng, n: [(0.6, False)])
    assert (
        pair_figures(monitor.ask("measure", pairs=[["n0", "n1"]], count=20, over=0.1), 0, 1)["received"] == 20
    )
    short = monitor.ask("measure", pairs=[["n0", "n1"]], count=20, over=0.1, wait=0.2)
    assert pair_figures(short, 0, 1)["received"] == 0


@pytest.mark.root
def test_duplicated_corrupted_and_reordered_packets_are_counted_separately(lab, monitor):
    def fate(rng, n):
        kind = n % 10
        if kind == 0:
            return [(0.05, False), (0.05, False)]
        return [(0.0 if kind == 1 else 0.05, kind in (2, 3))]

    detour(lab, 0, 1, fate)
    one = pair_figures(monitor.ask("measure", pairs=[["n0", "n1"]], count=400, over=2.0), 0, 1)
    assert (one["sent"], one["received"]) == (400, 400)
    assert (one["duplicated"], one["corrupted"]) == (40, 80)
    assert 35 <= one["reordered"] <= 45


@pytest.mark.root
@pytest.mark.parametrize(("rate", "bits"), [("256kbit", 256e3), ("2mbit", 2e6), ("20mbit", 20e6)])
def test_measured_throughput_matches_the_rate_limit(lab, monitor, rate, bits):
    narrows(lab, 1, rate, 20000 if bits > 5e6 else 3000)
    found = monitor.ask("measure", pairs=[["n0", "n1"], ["n1", "n0"]], count=100, over=0.5, rate=bits)
    one, other = pair_figures(found, 0, 1), pair_figures(found, 1, 0)
    assert 0.85 * bits < one["rate_bit_s"] < 1.1 * bits
    assert one["received"] == one["sent"]  # the steady stream does not fill it
    assert other["rate_bit_s"] > 1.3 * bits
    assert other["offered_bit_s"] > 1.3 * bits


def test_a_high_limit_is_exceeded_with_many_packets_per_system_call(lab, monitor):
    narrows(lab, 1, "400mbit", 2_000_000)
    found = monitor.ask("measure", pairs=[["n0", "n1"]], count=100, over=0.5, size=100, rate=400e6)
    one = pair_figures(found, 0, 1)
    assert one["offered_bit_s"] > 1.2 * 400e6
    assert 0.7 * 400e6 < one["rate_bit_s"] < 1.1 * 400e6


@pytest.mark.root
def test_rate_probe_sends_faster_to_compensate_for_loss(lab, monitor):
    loses(lab, 0, 1, 0.5)
    one = pair_figures(monitor.ask("measure", pairs=[["n0", "n1"]], count=200, over=0.5, rate=2e6), 0, 1)
    assert one["offered_bit_s"] > 4.5e6
    assert one["rate_bit_s"] > 2e6


def test_monitor_receive_buffer_overflow_is_reported_as_a_warning(lab, monitor):
    number = monitor.send("measure", pairs=[["n0", "n1"]], count=200, over=1.0)
    time.sleep(0.3)
    port = udp_port_of(lab, 1)
    os.kill(monitor.pid, signal.SIGSTOP)
    flood = lab.inside(2, lambda: socket.socket(socket.AF_INET, socket.SOCK_DGRAM))
    for _ in range(12000):
        flood.sendto(b"x" * 1000, (address(1), port))
    os.kill(monitor.pid, signal.SIGCONT)
    one = pair_figures(monitor.reply(number)["ok"], 0, 1)
    assert "overflowed" in one["doubt"]
    assert not one["counts_valid"]
    flood.close()


def udp_port_of(lab, i):
    def read():
        with open("/proc/thread-self/net/udp") as table:
            return [int(line.split()[1].split(":")[1], 16) for line in table.readlines()[1:]]

    return next(p for p in lab.inside(i, read) if p > 100)


def test_monitor_stall_does_not_inflate_the_measured_link_delay(lab, monitor):
    number = monitor.send("measure", pairs=[["n0", "n1"]], count=200, over=1.0)
    threading.Timer(0.3, os.kill, (monitor.pid, signal.SIGSTOP)).start()
    threading.Timer(0.6, os.kill, (monitor.pid, signal.SIGCONT)).start()
    one = pair_figures(monitor.reply(number)["ok"], 0, 1)
    assert (one["sent"], one["received"], one["doubt"]) == (200, 200, None)
    assert one["delay_s"]["max"] < 0.25


def test_a_stall_while_the_monitor_sends_does_not_inflate_the_delay(lab, monitor):
    number = monitor.send("measure", pairs=[["n0", "n1"]], count=100_000, over=2.0)  # it is always sending
    for _ in range(5):
        time.sleep(0.05)
        os.kill(monitor.pid, signal.SIGSTOP)
        time.sleep(0.3)
        os.kill(monitor.pid, signal.SIGCONT)
    assert pair_figures(monitor.reply(number)["ok"], 0, 1)["delay_s"]["max"] < 0.25


def test_measurement_of_a_cut_link_reports_no_received_packets_and_no_delay(lab, monitor):
    lab.cut((0, 1))
    one = pair_figures(monitor.ask("measure", pairs=[["n0", "n1"]], count=20, over=0.1, wait=0.1), 0, 1)
    assert (one["sent"], one["received"]) == (20, 0)
    assert one["delay_s"] == {"min": None, "median": None, "p90": None, "max": None}


def test_heartbeats_continue_during_a_measurement(lab, monitor):
    monitor.ask("watch", pairs=[["n2", "n3"]])
    monitor.event("beat", lambda e: e["through"])
    monitor.ask("measure", pairs=[["n0", "n1"], ["n1", "n0"]], count=400, over=0.5, rate=20e6)
    assert not [e for e in monitor.listen(0.4) if e["event"] == "beat"]


def test_measurement_fails_when_a_namespace_is_replaced(lab, monitor):
    number = monitor.send("measure", pairs=[["n0", "n1"]], count=50, over=5.0)
    time.sleep(0.1)
    lab.renew(1)
    monitor.ask("nodes", nodes=lab.described(1))
    reply = monitor.reply(number)
    assert (reply["kind"], "replaced" in reply["error"]) == ("failed", True)
    assert (
        pair_figures(monitor.ask("measure", pairs=[["n0", "n1"]], count=20, over=0.1), 0, 1)["received"] == 20
    )


@pytest.mark.parametrize(
    ("fields", "message"),
    [
        ({"pairs": []}, "pairs"),
        ({"pairs": [["n0", "n0"]]}, "n0 twice"),
        ({"pairs": [["n0", "who"]]}, "'who'"),
        ({"pairs": [["n0", "n1"]], "count": 10**7}, "'count'"),
        ({"pairs": [["n0", "n1"]], "over": 10**7}, "'over'"),
        ({"pairs": [["n0", "n1"]], "rate": 5}, "'rate'"),
        ({}, "'pairs'"),
    ],
)
def test_invalid_measure_request_is_rejected_with_a_reason(monitor, fields, message):
    assert message in monitor.refused("measure", **fields)["error"]


def test_probe_header_is_recovered_after_a_bit_flip():
    head = HEAD.pack(b"marked!!", 1, 2, 3.0)
    good = packet(head, 200)
    for offset in range(LEAST):
        corrupted = bytearray(good)
        corrupted[offset] ^= 4
        assert parse_header(bytes(corrupted)) == head
    assert parse_header(b"\0" * 200) is None
    assert parse_header(b"short") is None


def test_only_packets_that_arrive_before_an_earlier_one_count_as_reordered():
    flow = Flow(0, "a", "b", sent=6)
    for number in (3, 0, 1, 2, 5, 4):
        head = HEAD.pack(b"marked!!", 0, number, 0.0)
        flow.record_arrival(packet(head, 200), head, number, 0.0, 1.0)
    assert flow.statistics(())["reordered"] == 2


def test_delay_statistics_exclude_samples_from_a_monitor_stall_and_warn_if_too_few_remain():
    flow = Flow(0, "a", "b", sent=5)
    for number, arrival in enumerate((1.0, 2.0, 3.0, 4.0, 5.0)):
        head = HEAD.pack(b"marked!!", 0, number, arrival - (0.5 if number > 3 else 0.1))
        flow.record_arrival(packet(head, 200), head, number, HEAD.unpack(head)[3], arrival)
    assert flow.statistics(())["delay_s"]["max"] == pytest.approx(0.5)
    believed = flow.statistics([(4.9, 5.1)])
    assert believed["delay_s"]["max"] == pytest.approx(0.1)
    assert (believed["received"], believed["doubt"]) == (5, None)
    doubtful = flow.statistics([(0.9, 3.1)])
    assert "too busy" in doubtful["doubt"]
    assert doubtful["delay_s"]["median"] is None


# -- heartbeats and sweeps of links that are bad on purpose

SLOW = {"blocks": [["n0"], ["n1", "n2", "n3"]], "pairs": [[0, 1, 0.5, 1]]}
LOSSY = {"blocks": [["n0"], ["n1", "n2", "n3"]], "pairs": [[0, 1, 0.0, 12]]}


def beats(monitor, seconds):
    return [(e["pair"], e["through"]) for e in monitor.listen(seconds) if e["event"] == "beat"]


@pytest.mark.root
def test_delayed_link_within_its_tolerance_is_not_reported_as_cut(lab, monitor):
    detour(lab, 0, 1, lambda rng, n: [(0.4, False)])
    monitor.ask("watch", pairs=[["n0", "n1"]])
    assert beats(monitor, 0.8)[-1] == (["n0", "n1"], False)  # until the link is declared slow
    assert monitor.ask("sweep")["reach"]["cut"]
    monitor.ask("watch", pairs=[["n0", "n1"]], patience=SLOW)
    assert beats(monitor, 1.2) == [(["n0", "n1"], True)]
    assert monitor.ask("sweep")["reach"]["cut"] == []
    lab.cut((0, 1))
    assert monitor.event("beat", lambda e: not e["through"])["pair"] == ["n0", "n1"]
    assert monitor.ask("sweep")["reach"]["cut"]


def test_packet_loss_is_not_reported_as_a_cut_but_a_real_cut_of_a_lossy_link_is_detected(lab, monitor):
    loses(lab, 0, 1, 0.3)
    monitor.ask("watch", pairs=[["n0", "n1"]], patience=LOSSY)
    assert beats(monitor, 2.0) == [(["n0", "n1"], True)]
    for _ in range(10):
        assert monitor.ask("sweep")["reach"]["cut"] == []
    before = time.monotonic()
    lab.cut((0, 1))
    lost = monitor.event("beat")
    assert lost["through"] is False
    # Dated by the first of the row; once in 15,000 times more than 8 before the cut are lost by chance.
    assert before - 0.4 < lost["since"] < before + 0.2
    assert monitor.ask("sweep")["reach"] == {"blocks": [["n0"], ["n1"], ["n2", "n3"]], "cut": [[0, 1]]}


def test_probe_tolerances_are_set_separately_for_each_direction_between_sets_of_nodes():
    tolerances = ProbeTolerances({"blocks": [["a"], ["b", "c"]], "pairs": [[0, 1, 0.3, 5], [1, 1, 0.0, 2]]})
    assert tolerances.of("a", "b") == (0.3, 5)
    assert tolerances.of("b", "a") == (0.0, 1)
    assert tolerances.of("b", "c") == (0.0, 2)
    assert tolerances.of("a", "stranger") == (0.0, 1)
    assert tolerances.slack(["a", "b"]) == 0.3
    assert tolerances.slack(["b", "c"]) == 0.0
    assert tolerances
    assert not ProbeTolerances()
    for wrong in ({}, {"blocks": [], "pairs": [[0, 0, 0, 1]]}, {"blocks": [["a"]], "pairs": [[0, 0, -1, 1]]}):
        with pytest.raises(Refused):
            ProbeTolerances(wrong)


def throughput_with_stall(start_s, length_s):
    """Measure a train of 1 Mbit/s and 1 s, whose packets wait in the socket while the monitor stalls."""
    end_s = start_s + length_s
    arrivals = [number / 100 for number in range(101)]
    flow = Flow(0, "a", "b", train=[(end_s if start_s <= t < end_s else t, 1250) for t in arrivals])
    return flow.statistics([(start_s, end_s + 0.005)])["rate_bit_s"]


@pytest.mark.quick
@pytest.mark.parametrize("length_s", [0.05, 0.2, 0.4])
def test_a_stall_of_the_monitor_does_not_change_the_measured_throughput(length_s):
    rates = [throughput_with_stall(start / 50, length_s) for start in range(50)]
    assert rates == pytest.approx([1e6] * 50, rel=0.01)


@pytest.mark.quick
@pytest.mark.parametrize(("start_s", "length_s"), [(0.02, 1.0), (0.3, 0.63)])
def test_a_train_that_was_mostly_read_during_a_stall_has_no_throughput(start_s, length_s):
    assert throughput_with_stall(start_s, length_s) is None
