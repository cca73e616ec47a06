"""The host daemon's clients: admission, event buffering and broken connections."""

from __future__ import annotations

import json
import os
import signal
import socket
import stat
import subprocess
import sys
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from faults.agent.event_loop import Loop
from faults.agent.host.clients import SocketChannel
from faults.agent.host.event_buffer import EventBuffer
from faults.agent.host.state_folder import FolderLocked, StateFolder
from tests.agent.daemon_fixtures import RUN, Host, kill, lives, ready, wait_for
from tests.agent.host_agent_client import FoundAgent
from tests.builders.agent_client import AGENT, Refused
from tests.external_network import ExternalNetwork

pytestmark = [pytest.mark.root, pytest.mark.full]


@pytest.fixture
def host(tmp_path: Path) -> Iterator[Host]:
    with Host(tmp_path / "state") as instance:
        yield instance


def problem(host: Host, client_fd: int) -> None:
    """Make the daemon emit an event, by sending an invalid request line."""
    os.write(client_fd, b"no request\n")


def stdin(client: object) -> int:
    return client.process.stdin.fileno()  # type: ignore[attr-defined,no-any-return]


# --- coming and going


def test_bye_request_stops_the_daemon_and_removes_its_state_folder(host: Host) -> None:
    client = host.client()
    assert client.greeting["run"] == RUN
    assert (client.greeting["resumed"], client.greeting["undone"], client.greeting["left"]) == (False, [], [])
    assert {"daemon", "watcher", "monitor"} <= host.processes().keys()
    assert client.ask("bye") == {"left": []}
    client.close()
    assert client.process.returncode == 0
    assert host.ended()
    assert not host.state.exists()
    assert host.heal() == {"undone": [], "left": [], "holder": None}


def test_proxy_starts_a_daemon_even_if_its_timeout_has_already_expired(tmp_path: Path) -> None:
    code = f"""
import sys; sys.path.insert(0, {str(AGENT.parents[2])!r})
from faults.agent.host import stdio_proxy
from faults.agent.host.state_folder import StateFolder as Folder
stdio_proxy._TIMEOUT_S = 0
stdio_proxy.run_proxy(Folder({str(tmp_path / "state")!r}), "test", "")
"""
    client = FoundAgent(folder=str(tmp_path / "state"), proxy=[sys.executable, "-E", "-s", "-c", code])
    assert client.pid
    client.close()


def test_state_folder_is_private_and_its_lock_names_the_holder(host: Host) -> None:
    host.client()
    assert stat.S_IMODE(host.state.stat().st_mode) == 0o700
    assert stat.S_IMODE((host.state / "socket").stat().st_mode) == 0o600
    holder = json.loads((host.state / "lock").read_text())
    assert holder["run"] == RUN
    assert holder["pid"] == host.daemon()


def test_daemon_outlives_its_proxy_and_resumes_the_session(host: Host) -> None:
    first = host.client()
    daemon = host.daemon()
    first.cut()
    second = host.client()
    assert host.daemon() == daemon
    assert second.greeting["resumed"] is True


def test_daemon_is_detached_from_the_terminal_session_and_process_group(host: Host) -> None:
    client = host.client()
    for pid in host.processes().values():
        fields = Path(f"/proc/{pid}/stat").read_text().rsplit(")", 1)[1].split()
        assert int(fields[3]) != os.getsid(0), "its session"
        assert fields[4] == "0", "its terminal"
        assert os.readlink(f"/proc/{pid}/cwd") == "/"
    assert os.getsid(host.daemon()) != os.getsid(client.process.pid)
    assert os.getpgid(host.daemon()) != os.getpgid(client.process.pid)


def test_closing_the_terminal_stops_the_proxy_but_not_the_daemon(host: Host) -> None:
    near_end, far_end = os.openpty()
    argv = [sys.executable, "-I", "-S", str(AGENT), "attach", "--state", str(host.state), "--run", RUN]
    proxy = subprocess.Popen(["setsid", "--ctty", *argv], stdin=far_end, stdout=far_end, stderr=far_end)
    os.close(far_end)
    os.write(near_end, json.dumps({"id": 1, "do": "hello", "run": RUN}).encode() + b"\n")
    output = b""
    while b'"ok"' not in output:
        assert ready(near_end, 10), output
        output += os.read(near_end, 4096)
    daemon = host.daemon()
    host.processes()
    os.write(near_end, b"\x03")  # Ctrl-C
    time.sleep(0.3)
    os.close(near_end)
    proxy.wait(10)
    assert lives(daemon)
    assert host.client().greeting["resumed"] is True


def test_daemon_exits_when_it_has_no_client_and_no_active_fault(host: Host) -> None:
    host.client().cut()
    assert host.ended(15)
    assert host.daemon() == 0


def test_daemon_heals_and_exits_on_sigterm_and_persists_its_events(host: Host) -> None:
    client = host.client()
    os.kill(host.daemon(), signal.SIGTERM)
    event = client.event("problem")
    assert "SIGTERM" in event["text"]
    assert client.process.wait(10) == 0
    assert host.ended()
    again = host.client(seen=event["seq"] - 1)
    assert again.greeting["resumed"] is False
    assert again.event("problem")["seq"] == event["seq"]
    assert again.event("began", key="SIGTERM")["seq"] == event["seq"] + 1


def test_events_of_a_previous_run_are_not_sent_to_another_run(host: Host) -> None:
    client = host.client()
    os.kill(host.daemon(), signal.SIGTERM)
    client.process.wait(10)
    assert host.ended()
    other = host.client("run-2")
    assert other.greeting["seq"] == 0


# --- one client at a time


def test_second_run_is_refused_with_the_name_of_the_lock_holder(host: Host) -> None:
    first = host.client(hello=False)
    first.ask("hello", run=RUN, owner="ann@desk")
    with pytest.raises(Refused, match=r"held by run run-1 of ann@desk since 20") as refused:
        host.client("run-2")
    assert refused.value.kind == "held"
    assert first.ask("hello", run=RUN)["pid"] == host.daemon()


def test_second_run_cannot_attach_to_a_locked_node_even_through_a_different_lookup_method(
    tmp_path: Path,
) -> None:
    with (
        ExternalNetwork(3, shared=2) as network,
        Host(tmp_path / "one") as one,
        Host(tmp_path / "two") as two,
    ):
        find = {n: {"pidfile": str(f)} for n, f in network.pidfiles.items()}
        rows = [
            {
                "name": n,
                "find": find[n],
                "addresses": network.addresses[n],
                "ports": {"api": network.ports[n]},
            }
            for n in network.names
        ]
        first, second = one.client(), two.client("run-2")
        first.ask("attach", nodes=[rows[0], rows[2]])
        # Of n2 the first run knows nothing: all that lives in its namespace is n1 for it.
        for row in (rows[0], rows[1], {"name": "x", "find": {"netns": network.netns["n3"]}}):
            with pytest.raises(
                Refused, match=rf"{row['name']} is in use by another run: .* by run {RUN} "
            ) as refused:
                second.ask("attach", nodes=[row])
            assert refused.value.kind == "held"
        assert second.ask("members") == {}
        first.ask("bye")
        assert wait_for(lambda: not one.daemon())
        second.ask("attach", nodes=rows)


def test_second_run_is_admitted_after_the_first_has_ended(host: Host) -> None:
    host.client().cut()
    with pytest.raises(Refused, match="its runner has disconnected, and its faults heal within"):
        host.client("run-2")
    assert host.ended(15)
    assert host.client("run-2").greeting["run"] == "run-2"


def test_new_connection_of_the_same_run_replaces_a_hung_one(host: Host) -> None:
    first = host.client()
    os.kill(first.process.pid, signal.SIGSTOP)
    second = host.client()
    assert second.greeting["resumed"] is True
    os.kill(first.process.pid, signal.SIGCONT)
    assert first.process.wait(10) == 0
    assert second.ask("hello", run=RUN)["run"] == RUN


def test_client_that_does_not_send_hello_first_is_refused(host: Host) -> None:
    host.client()
    stranger = host.client(hello=False)
    with pytest.raises(Refused, match="the first request must be 'hello'"):
        stranger.ask("bye")
    assert lives(host.daemon())


def test_concurrently_started_proxies_share_one_daemon(host: Host) -> None:
    argv = [sys.executable, "-I", "-S", str(AGENT), "attach", "--state", str(host.state), "--run", RUN]
    proxies = [subprocess.Popen(argv, stdin=subprocess.PIPE, stdout=subprocess.PIPE) for _ in range(6)]
    try:
        pids = []
        for proxy in proxies:
            assert proxy.stdin
            assert proxy.stdout
            proxy.stdin.write(json.dumps({"id": 1, "do": "holder"}).encode() + b"\n")
            proxy.stdin.flush()
            pids.append(json.loads(proxy.stdout.readline())["ok"]["pid"])
        host.processes()
        assert set(pids) == {host.daemon()}
    finally:
        for proxy in proxies:
            proxy.kill()
            proxy.communicate()


# --- events


def test_events_are_numbered_and_redelivered_until_acknowledged(host: Host) -> None:
    first = host.client()
    for _ in range(3):
        problem(host, stdin(first))
    assert [first.event("problem")["seq"] for _ in range(3)] == [1, 2, 3]
    os.write(stdin(first), b'{"do": "ack", "seq": 1}\n')
    first.ask("hello", run=RUN)
    first.cut()
    second = host.client(seen=0)
    assert [second.event("problem")["seq"] for _ in range(2)] == [2, 3]
    assert second.events == []
    second.cut()
    third = host.client(seen=3)
    third.listen(0.3)
    assert third.events == []


def test_events_emitted_with_no_client_connected_reach_the_next_client(host: Host) -> None:
    client = host.client()
    watcher = host.processes()["watcher"]
    client.cut()
    kill(watcher)
    assert wait_for(lambda: host.processes().get("watcher", watcher) != watcher)
    again = host.client()
    assert again.event("watcher")["pid"] == watcher


def test_event_buffer_counts_events_dropped_on_overflow() -> None:
    events = EventBuffer(most=1000)
    line = b'{"event": "x", "at": 1.0}\n'
    for _ in range(100):
        events.number(line)
    lost, kept = events.after(0)
    assert 0 < len(kept) <= 1000 // len(line)
    assert lost == 100 - len(kept)
    assert json.loads(kept[-1])["seq"] == 100
    events.acknowledge(100)
    assert events.after(0) == (0, [])
    copy = EventBuffer.restored(events.rows())
    assert json.loads(copy.number(line))["seq"] == 101
    assert copy.after(100)[0] == 0


def test_next_client_receives_the_count_of_lost_events(tmp_path: Path) -> None:
    loop, listener = Loop(), socket.socket(socket.AF_UNIX)
    listener.bind(str(tmp_path / "s"))
    channel = SocketChannel(loop, listener, RUN, EventBuffer(most=1000), dict, lambda _: {})
    channel.open(lambda line: channel.send(b'{"id": %d, "ok": {}}' % json.loads(line)["id"]), loop.stop)
    for _ in range(100):
        channel.send(b'{"event": "x", "at": 1.0}')
    with socket.socket(socket.AF_UNIX) as client, client.makefile("rb") as lines:
        client.connect(str(tmp_path / "s"))
        client.sendall(json.dumps({"run": RUN, "do": "hello", "id": 7}).encode() + b"\n")
        for _ in range(4):
            loop.step(0.1)
        assert json.loads(lines.readline()) == {"id": 7, "ok": {}}
        lost = json.loads(lines.readline())
        assert lost["event"] == "lost"
        assert json.loads(lines.readline())["seq"] == lost["count"] + 1
    listener.close()


# --- pipes that are cut


def test_disconnect_during_a_request_loses_only_that_request(host: Host) -> None:
    first = host.client()
    os.write(stdin(first), b'{"id": 5, "do": "by')
    time.sleep(0.1)
    first.cut()
    second = host.client()
    os.write(stdin(second), b"e\n")
    assert second.event("problem")["text"] == "the agent ignored a line that is not a valid request"
    assert second.ask("hello", run=RUN)["resumed"] is True


def test_disconnect_during_a_large_reply_loses_only_that_reply(host: Host) -> None:
    """The client stops reading while large replies are queued for it."""
    sock = socket.socket(socket.AF_UNIX)
    host.client().cut()
    sock.connect(str(host.state / "socket"))
    sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
    sock.sendall(json.dumps({"id": 1, "do": "hello", "run": RUN}).encode() + b"\n")
    program = "import sys; sys.stdout.write('y' * 60000)"
    for number in range(2, 40):
        request = {"id": number, "do": "command", "argv": [sys.executable, "-c", program], "timeout": 20}
        sock.sendall(json.dumps(request).encode() + b"\n")
    time.sleep(1.0)
    assert ready(sock.fileno(), 5)
    sock.recv(100_000)
    sock.close()
    again = host.client()
    assert again.greeting["resumed"] is True
    assert again.ask("command", argv=["echo", "whole"], timeout=5)["out"] == "whole\n"


def test_reply_for_a_closed_connection_is_not_sent_to_the_next_client(host: Host, tmp_path: Path) -> None:
    """Two clients use the same request ID; the first request completes while the second is connected."""

    def when(name: str) -> list[str]:
        return ["sh", "-c", f"until [ -e {tmp_path / name} ]; do sleep 0.05; done; echo {name}"]

    first = host.client()
    number = first.send("command", argv=when("first"), timeout=60)
    time.sleep(0.2)
    first.cut()
    second = host.client()
    assert second.send("command", argv=when("second"), timeout=60) == number
    (tmp_path / "first").touch()
    second.listen(1.0)
    (tmp_path / "second").touch()
    assert second.reply(number)["out"] == "second\n"


# --- the lock


def free(folder: StateFolder) -> bool:
    try:
        folder.lock({"run": "y"}).release()
    except FolderLocked:
        return False
    return True


def test_forked_child_does_not_inherit_the_state_folder_lock(tmp_path: Path) -> None:
    folder = StateFolder(str(tmp_path / "s"))
    (tmp_path / "s" / "else").touch()  # so that the folder stays
    lock = folder.lock({"run": "x"})
    with pytest.raises(FolderLocked):
        folder.lock({"run": "y"})
    child = os.fork()
    if child == 0:
        time.sleep(60)
        os._exit(0)
    try:
        lock.release()
        assert wait_for(lambda: free(folder), 5)  # as soon as the child runs
    finally:
        kill(child)
        os.waitpid(child, 0)


# --- what is refused


def attach(state: Path, *prefix: str) -> subprocess.CompletedProcess[str]:
    argv = [sys.executable, "-I", "-S", str(AGENT), "attach", "--state", str(state), "--run", RUN]
    return subprocess.run(
        [*prefix, *argv], stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=60
    )


def refused(done: subprocess.CompletedProcess[str], what: str) -> None:
    assert done.returncode == 69, done
    assert done.stderr.count("\n") == 1
    assert what in done.stderr


def test_missing_capabilities_are_listed_in_a_one_line_error(tmp_path: Path) -> None:
    prefix = ("setpriv", "--bounding-set", "-all", "--inh-caps", "-all")
    refused(attach(tmp_path / "s", *prefix), "needs CAP_KILL, CAP_NET_ADMIN")
    assert not (tmp_path / "s").exists()


def test_symlinked_state_folder_is_refused(tmp_path: Path) -> None:
    (tmp_path / "real").mkdir()
    (tmp_path / "link").symlink_to(tmp_path / "real")
    refused(attach(tmp_path / "link"), "is not a usable state folder")
    assert list((tmp_path / "real").iterdir()) == []


def test_state_folder_owned_by_another_user_is_refused(tmp_path: Path) -> None:
    (tmp_path / "theirs").mkdir()
    os.chown(tmp_path / "theirs", 65534, 65534)
    refused(attach(tmp_path / "theirs"), "belongs to user 65534")


def test_symlinked_lock_file_is_not_followed(tmp_path: Path) -> None:
    (tmp_path / "s").mkdir(mode=0o700)
    (tmp_path / "precious").write_text("as it was")
    (tmp_path / "s" / "lock").symlink_to(tmp_path / "precious")
    assert attach(tmp_path / "s").returncode == 70
    assert (tmp_path / "precious").read_text() == "as it was"


@pytest.mark.parametrize(
    "arguments", [["attach"], ["attach", "--run", "x"], ["what", "--state", "x"], ["--x", "y"]]
)
def test_invalid_command_line_prints_usage_and_exits_with_64(arguments: list[str]) -> None:
    done = subprocess.run(
        [sys.executable, "-I", "-S", str(AGENT), *arguments], capture_output=True, text=True
    )
    assert done.returncode == 64
    assert done.stderr.startswith("seatrial: usage: ")
