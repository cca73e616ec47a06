"""TCP connection resets, as seen by the programs at both ends."""

from __future__ import annotations

import contextlib
import select
import socket
from collections.abc import Callable, Iterator
from functools import partial
from typing import Any

import pytest

from faults.agent.tcp_resets import read_pairs
from tests.agent.host_agent_client import FoundAgent
from tests.builders.agent_client import Agent, Refused
from tests.builders.agent_lab import Lab, cuts
from tests.external_network import ExternalNetwork
from tests.kernel_snapshot import difference, snapshot

pytestmark = [pytest.mark.lab, pytest.mark.root]

Inside = Callable[[str, Callable[[], Any]], Any]
BROKEN = (ConnectionAbortedError, ConnectionResetError, BrokenPipeError)


def event(blocks: list[list[str]], *pairs: tuple[int, int]) -> list[dict[str, Any]]:
    return [{"do": "reset", "pairs": {"blocks": blocks, "pairs": [list(p) for p in pairs]}}]


class Streams:
    """Connections between nodes; each is the pair of its ends."""

    def __init__(self, inside: Inside) -> None:
        self._inside = inside
        self._open: list[socket.socket] = []
        self._port = 7100

    def between(self, a: str, b: str, address: str) -> tuple[socket.socket, socket.socket]:
        """A connection from a to b, whose address is given."""
        family = socket.AF_INET6 if ":" in address else socket.AF_INET
        self._port += 1
        to = (address, self._port)
        with self._inside(b, partial(socket.create_server, to, family=family)) as server:
            client = self._inside(a, partial(socket.create_connection, to, 3))
            stream, _ = server.accept()
        self._open += [client, stream]
        return client, stream

    def close(self) -> None:
        for one in self._open:
            one.close()


@pytest.fixture
def streams(lab: Lab) -> Iterator[Streams]:
    lab.agent.ask("renew", lease=60)
    instance = Streams(lab.inside)
    yield instance
    instance.close()


def is_broken(end: socket.socket) -> bool:
    """Return whether this end of the connection reports that it was closed."""
    try:
        select.select([end], [], [], 1)
        end.setblocking(False)
        end.recv(1)
        return False
    except BROKEN:
        return True
    except BlockingIOError:
        return False
    finally:
        end.setblocking(True)


def passes(ends: tuple[socket.socket, socket.socket]) -> bool:
    ends[0].sendall(b"x")
    return bool(select.select([ends[1]], [], [], 2)[0]) and ends[1].recv(1) == b"x"


def carry_out(agent: Agent, number: int, events: list[dict[str, Any]], state: Any = None) -> dict[str, Any]:
    assert agent.change(number, state, events=events)["problems"] == []
    return agent.event("reset")


def test_reset_breaks_both_ends_of_targeted_connections_and_no_others(lab: Lab, streams: Streams) -> None:
    before = snapshot({n: f"/proc/{p}/ns/net" for n, p in lab.host_pids.items()})
    hit = [streams.between(a, b, lab.addresses[b]) for a, b in (("n1", "n3"), ("n4", "n2"), ("n1", "n3"))]
    spared = [streams.between(a, b, lab.addresses[b]) for a, b in (("n1", "n2"), ("n3", "n5"), ("n5", "n6"))]
    own = streams.between("n1", "n1", "127.0.0.1")
    done = carry_out(lab.agent, 1, event([["n1", "n2"], ["n3", "n4"]], (0, 1)))
    assert (done["pairs"], done["destroyed"], done["left"]) == ([["n1", "n3"], ["n2", "n4"]], 3, 0)
    for ends in hit:
        assert is_broken(ends[0])
        assert is_broken(ends[1])
    for ends in [*spared, own]:
        assert passes(ends)
    again = streams.between("n1", "n3", lab.addresses["n3"])
    assert passes(again)
    assert difference(before, snapshot({n: f"/proc/{p}/ns/net" for n, p in lab.host_pids.items()})) == []


def test_reset_breaks_both_ends_even_across_a_partition(lab: Lab, streams: Streams) -> None:
    ends = streams.between("n1", "n2", lab.addresses["n2"])
    state = cuts([["n1"], ["n2"]], (0, 1), (1, 0))
    done = carry_out(lab.agent, 1, event([["n1", "n2"]], (0, 0)), state)
    assert (done["destroyed"], done["left"]) == (1, 0)
    assert is_broken(ends[0])
    assert is_broken(ends[1])


def test_reset_of_unconnected_nodes_reports_no_pairs(lab: Lab, streams: Streams) -> None:
    ends = streams.between("n1", "n2", lab.addresses["n2"])
    done = carry_out(lab.agent, 1, event([["n3"], ["n4"]], (0, 1), (1, 0)))
    assert (done["pairs"], done["destroyed"], done["left"]) == ([], 0, 0)
    assert passes(ends)


def test_half_closed_connection_is_reset(lab: Lab, streams: Streams) -> None:
    client, stream = streams.between("n1", "n2", lab.addresses["n2"])
    client.shutdown(socket.SHUT_WR)
    assert carry_out(lab.agent, 1, event([["n1"], ["n2"]], (0, 1)))["destroyed"] == 1
    with pytest.raises(BROKEN):
        stream.sendall(b"x")


def test_reset_with_invalid_pairs_is_rejected(lab: Lab) -> None:
    for events, why in (
        (event([["n1"], ["n9"]], (0, 1)), "no node 'n9'"),
        (event([["n1"]], (0, 1)), "a node group that is not in 'blocks'"),
        ([{"do": "reset"}], "'pairs' is missing"),
    ):
        with pytest.raises(Refused, match=why):
            lab.agent.change(1, events=events)


def test_node_pairs_of_a_reset_request_ignore_direction_and_never_pair_a_node_with_itself() -> None:
    assert read_pairs({"blocks": [["a", "b"], ["c"]], "pairs": [[0, 0], [1, 0]]}, "abc") == {
        ("a", "b"),
        ("a", "c"),
        ("b", "c"),
    }


def test_connections_of_attached_nodes_are_reset_over_ipv4_and_ipv6() -> None:
    with ExternalNetwork(2, ipv6=True) as network, contextlib.ExitStack() as stack:
        agent = FoundAgent()
        stack.callback(agent.close)
        agent.attach(network)
        streams = Streams(network.inside)
        stack.callback(streams.close)
        ends = [streams.between("n1", "n2", address) for address in network.addresses["n2"]]
        done = carry_out(agent, 1, event([["n1"], ["n2"]], (0, 1)))
        assert (done["destroyed"], done["left"]) == (2, 0)
        assert all(is_broken(end) for pair in ends for end in pair)


def test_reset_distinguishes_nodes_that_share_a_namespace() -> None:
    with ExternalNetwork(3, shared=True) as network, contextlib.ExitStack() as stack:
        agent = FoundAgent()
        stack.callback(agent.close)
        agent.attach(network)
        streams = Streams(network.inside)
        stack.callback(streams.close)

        def between(a: str, b: str) -> tuple[socket.socket, socket.socket]:
            to, source = network.addresses[b][0], network.addresses[a][0]
            with network.inside(b, partial(socket.create_server, (to, 7300))) as server:
                client = network.inside(a, partial(socket.create_connection, (to, 7300), 3, (source, 0)))
                return client, server.accept()[0]

        hit, spared = between("n1", "n2"), between("n1", "n3")
        done = carry_out(agent, 1, event([["n1"], ["n2"]], (0, 1)))
        assert (done["pairs"], done["destroyed"], done["left"]) == ([["n1", "n2"]], 1, 0)
        assert all(map(is_broken, hit))
        assert passes(spared)
        for end in (*hit, *spared):
            end.close()
