"""Workload transports that run programs: one command per request, or one line-based client."""

import contextlib
import os
import signal
import sys
import time

import pytest

from tests.agent.workload.mock_servers import PORT, WorkloadEvents, begin, end, start
from tests.builders.agent_lab import wait_for
from tests.builders.monitor_lab import Lab, address, possible

pytestmark = [
    pytest.mark.lab,
    pytest.mark.skipif(not possible(), reason="network namespaces cannot be created here"),
]
PROGRAM = """
import os, sys, time
for line in sys.stdin:
    do, key, *more = line.split()
    number = int(key[-9:])
    {}
"""


@pytest.fixture
def lab():
    instance = Lab(2)
    yield instance
    instance.close()


def program(*lines):
    """Build a client program that runs these lines per request, with ``key``, ``number`` and ``more`` set."""
    return [sys.executable, "-c", PROGRAM.format("\n    ".join(lines))]


@pytest.mark.parametrize(
    ("script", "kind", "why"),
    [
        ("exit 0", "acked", None),
        ("echo no money >&2; exit 1", "refused", "exit code 1: no money"),
        ("exit 2", "unknown", "exit code 2"),
        ("sleep 9", "unknown", "timeout"),
        (None, "refused", "/no/such cannot be run: No such file or directory"),
    ],
)
def test_workload_request_sent_by_a_command_is_classified_by_the_exit_status_of_the_command(
    lab, monitor, script, kind, why
):
    argv = ["/no/such"] if script is None else ["sh", "-c", script]
    begin(monitor, {"node": "n0", "command": argv}, rate=20, timeout=0.7)
    time.sleep(0.3)
    recorded = end(monitor)
    got = getattr(recorded, kind)["n0"]
    assert len(got) == recorded.sent["n0"] > 2
    if why is not None:
        assert set(got.values()) <= {why, "timeout"}
        assert why in got.values()
    assert set(recorded.causes["n0"].values()) == ({"client_failed"} if script is None else set())


def test_command_gets_request_placeholders_and_runs_in_the_nodes_namespace(lab, monitor, tmp_path):
    marker = tmp_path / "told"
    script = f'echo "$0 $1 $(ip -o -4 addr show dev eth0)" >>{marker}; exit 0'
    begin(monitor, {"node": "n1", "command": ["sh", "-c", script, "$key", "n=$number"]}, rate=10)
    time.sleep(0.3)
    sent = end(monitor).sent["n1"]
    lines = sorted(marker.read_text().splitlines())
    assert [line.split()[:2] for line in lines] == [[f"st3fa9c1s0000n{i:09d}", f"n={i}"] for i in range(sent)]
    assert all(address(1) in line for line in lines)


def test_line_based_client_responses_are_classified_per_key(lab, monitor):
    """Responses may arrive in any order."""
    client_program = program(
        "said = ['ok', 'refused no money', 'unknown perhaps', 'hm'][number % 4]",
        "print(key, said) if do == 'send' and int(more[0]) == number and len(more[1]) == 8 else None",
    )
    begin(monitor, {"node": "n0", "program": client_program}, rate=100, timeout=5)
    time.sleep(1)
    recorded = end(monitor)
    count = recorded.sent["n0"]
    assert count > 30
    assert sorted(recorded.acked["n0"]) == list(range(0, count, 4))
    assert recorded.refused["n0"] == dict.fromkeys(range(1, count, 4), "no money")
    assert {why for n, why in recorded.unknown["n0"].items() if n % 4 == 2} == {"perhaps"}
    assert {why for n, why in recorded.unknown["n0"].items() if n % 4 == 3} == {"it said: hm"}


def test_bundled_client_runs_in_the_agents_interpreter(lab, monitor):
    _, *arguments = program("print(key, 'refused', sys.version_info.minor)")
    begin(monitor, {"node": "n0", "program": arguments, "python": True}, rate=10, timeout=5)
    time.sleep(0.2)
    assert set(end(monitor).refused["n0"].values()) == {str(sys.version_info.minor)}


def test_client_that_responds_in_order_may_omit_the_key(lab, monitor, tmp_path):
    """Responses stay aligned even after one arrives too late."""
    release = tmp_path / "release"
    wait = f"while number == 2 and not os.path.exists('{release}'): time.sleep(0.01)"
    begin(monitor, {"node": "n0", "program": program(wait, "print('refused', number)")}, rate=20, timeout=0.4)

    def so_far():
        monitor.ask("processes")  # collects the events
        return WorkloadEvents(monitor.events)

    assert wait_for(lambda: 2 in so_far().unknown["n0"])
    release.touch()
    assert wait_for(lambda: len(so_far().refused["n0"]) > 3)
    recorded = end(monitor)
    assert recorded.unknown["n0"][2] == "timeout"
    assert all(why == str(n) for n, why in recorded.refused["n0"].items())


def test_accepted_write_stays_open_and_is_no_acknowledgement(lab, monitor):
    client_program = program(
        "print(key, 'accepted') if number % 4 < 3 else None",
        "print(key, ['ok', 'refused evicted'][number % 4]) if number % 4 < 2 else None",
    )
    begin(monitor, {"node": "n0", "program": client_program}, rate=40, timeout=1.5)
    time.sleep(0.3)
    recorded = end(monitor)
    numbers = range(recorded.sent["n0"])
    assert sorted(recorded.acked["n0"]) == list(numbers[::4])
    assert sorted(recorded.refused["n0"]) == list(numbers[1::4])
    assert recorded.causes["n0"] == {n: "accepted" for n in numbers if n % 4 in (1, 2)}


def test_client_that_replies_accepted_without_keys_acknowledges_no_other_write(lab, monitor):
    begin(monitor, {"node": "n0", "program": program("print('accepted')", "print('ok')")}, rate=200)
    time.sleep(0.2)
    recorded = end(monitor)
    assert not recorded.acked["n0"]
    assert set(recorded.causes["n0"].values()) == {"client_failed"}


def test_client_that_exits_is_restarted(lab, monitor):
    """Its unanswered requests count as unknown, because they may have taken effect."""
    client_program = program(
        "if number == 30: sys.exit('dead')", "if number < 25 or number > 30: print(key, 'ok')"
    )
    begin(monitor, {"node": "n0", "program": client_program}, rate=20, timeout=5)
    time.sleep(3)
    recorded = end(monitor)
    why = "the program has ended: exit code 1: dead"
    assert {n: w for n, w in recorded.unknown["n0"].items() if n <= 30} == dict.fromkeys(range(25, 31), why)
    assert {recorded.causes["n0"][n] for n in range(25, 31)} == {"client_failed"}
    assert max(recorded.acked["n0"]) > 40


@pytest.mark.parametrize("argv", [["/no/such"], ["sh", "-c", "exec <&-; sleep 60"]])
def test_requests_count_as_refused_if_the_client_is_missing_or_closes_stdin(lab, monitor, argv):
    begin(monitor, {"node": "n0", "program": argv}, rate=20, timeout=0.3)
    time.sleep(0.6)
    recorded = end(monitor)
    assert len(recorded.refused["n0"]) + len(recorded.unknown["n0"]) == recorded.sent["n0"] > 0
    assert recorded.refused["n0"]


def test_client_program_can_read_keys_back(lab, monitor):
    finds = program("print(key, ['found', 'missing', 'twice'][number % 3] if do == 'find' else 'ok')")
    begin(monitor)
    reader = {"node": "n0", "program": finds}
    read_back = monitor.ask(
        "seek", load="it", of={"2": "0-5"}, optional={"2": "6-8"}, within=0.5, streams=[reader]
    )
    assert read_back == {"nodes": {"n0": True}}
    recorded = WorkloadEvents(monitor.events)
    assert sorted(recorded.found["n0"]["2"]) == [0, 2, 3, 5, 6, 8]
    assert sorted(recorded.twice["n0"]["2"]) == [2, 5, 8]


def of_load(monitor):
    """Return the monitor's load generator process and its descendants."""
    found, queue = [], [monitor.pid]
    while queue:
        pid = queue.pop()
        with open(f"/proc/{pid}/task/{pid}/children") as file:
            queue += map(int, file.read().split())
        found.append(pid)
    return found[1:]


def test_killing_the_load_generator_leaves_no_client_processes(lab, monitor):
    """Detached descendants of the clients are killed too."""
    assert of_load(monitor) == []
    stays = ["sh", "-c", "setsid sleep 60 & exec sleep 60"]
    begin(monitor, {"node": "n0", "program": stays}, {"node": "n1", "command": stays}, rate=10, timeout=60)
    deadline = time.monotonic() + 5
    while len(pids := of_load(monitor)) < 5:
        assert time.monotonic() < deadline
        time.sleep(0.02)
    with open(f"/proc/{pids[0]}/comm") as comm:
        assert comm.read() == "seatrial-load\n"
    os.kill(pids[0], signal.SIGKILL)
    assert monitor.event("problem")["text"] == "the load generator has exited"
    assert all_exit(pids)
    assert monitor.refused("unload", load="it")["kind"] == "missing"
    pid = start(lab, monitor, 0)
    begin(monitor, {"node": "n0", "port": PORT, "path": "/put/$key"})
    time.sleep(0.2)
    assert end(monitor).acked["n0"], "another is sent from a new process"
    lab.kill(pid)


def test_load_generator_exits_with_the_monitor_process(lab):
    from tests.builders.monitor_lab import MonitorClient

    for killed in (False, True):
        client = MonitorClient(lab)
        begin(client, {"node": "n0", "program": ["sleep", "60"]}, rate=10)
        time.sleep(0.2)
        pids = of_load(client)
        assert len(pids) == 2
        if killed:
            os.kill(client.pid, signal.SIGKILL)
        client.close()
        assert all_exit(pids)


def all_exit(pids):
    """Whether all of these end soon."""
    deadline = time.monotonic() + 5
    while time.monotonic() < deadline:
        left = []
        for pid in pids:
            with contextlib.suppress(OSError), open(f"/proc/{pid}/stat") as stat:
                left += [pid] if stat.read().rsplit(")", 1)[1].split()[0] != "Z" else []
        if not left:
            return True
        time.sleep(0.02)
    return False


def test_overload_sends_lines_longer_than_the_pipe_through_the_running_program(lab, monitor, tmp_path):
    log = f"print(os.getpid(), len(more[1]), file=open('{tmp_path}/log', 'a'))"
    stream = {"node": "n0", "program": program(log, "print(key, 'ok')")}
    begin(monitor, stream, rate=20)
    streams = [{**stream, "stream": 0, "numbers": [[0, 7], [0, 18]]}]
    reply = monitor.ask("overload", ids=["it"], prefix="so1", seed=1, grows="word", streams=streams)
    assert reply["nodes"] == {"n0": {"acked": "7,18", "failed": {}}}
    recorded = end(monitor)
    assert len(recorded.acked["n0"]) == recorded.sent["n0"]
    pids, sizes = map(set, zip(*map(str.split, (tmp_path / "log").read_text().splitlines()), strict=True))
    assert (len(pids), sizes) == (1, {"8", "128", str(2**18)})
