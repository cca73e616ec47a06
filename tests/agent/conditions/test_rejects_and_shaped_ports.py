"""Cuts that reject and links with ``ports``, as the nodes' sockets and the monitor process see them."""

import select
import socket
from contextlib import closing

import pytest

from faults.fault import Chosen, Hit, catalogue
from faults.model import NetworkModel
from tests.agent.host_agent_client import FoundAgent
from tests.agent.network_fixtures import NAMES, STAGES
from tests.builders.agent_client import node
from tests.external_network import ExternalNetwork

pytestmark = pytest.mark.root

PORT, OTHER = 7400, 7401
HEALTHY = NetworkModel(tuple(NAMES))
ONE_WAY, BOTH_WAYS = {"from": "n1", "to": "n2"}, {"between": ["n1", "n2"]}


@pytest.fixture(scope="module", params=list(STAGES))
def stage(request):
    with closing(STAGES[request.param]()) as instance:
        instance.agent.ask("renew", lease=600)
        yield instance


def faulted(kind, a="n1", **fields):
    chosen = Chosen((a, "n2"), {"a": (a,), "b": ("n2",)})
    return catalogue()[kind].model_validate(fields).effect(HEALTHY, Hit(chosen, 0.0))


def bound(stage, name, kind, port=0):
    sock = stage.inside(name, lambda: socket.socket(type=kind))
    sock.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    sock.bind((stage.addresses[name], port))
    sock.settimeout(0.5)
    return sock


def dial(stage, name, port):
    with (
        bound(stage, "n2", socket.SOCK_STREAM, port) as server,
        bound(stage, name, socket.SOCK_STREAM) as client,
    ):
        server.listen()
        try:
            client.connect(server.getsockname())
        except OSError as error:
            return type(error)
    return None


@pytest.mark.sampled(2)
@pytest.mark.parametrize(
    ("kind", "fields"),
    [("partition", {"shape": "halves"}), ("cut", ONE_WAY), ("cut", {**BOTH_WAYS, "ports": PORT})],
)
def test_a_cut_refuses_connections_only_while_it_rejects(stage, kind, fields):
    probe = {"monitor": True, "node": "n1", "to": "n2", "port": fields.get("ports")}
    assert stage.change(faulted(kind, **fields, reject=True)) == []
    assert dial(stage, "n1", PORT) is ConnectionRefusedError
    assert dial(stage, "n1", OTHER) is (None if "ports" in fields else ConnectionRefusedError)
    assert dial(stage, "n3", PORT) is None
    with (
        bound(stage, "n2", socket.SOCK_DGRAM, PORT) as server,
        bound(stage, "n1", socket.SOCK_DGRAM) as client,
    ):
        client.connect(server.getsockname())
        client.send(b"x")
        with pytest.raises(ConnectionRefusedError):
            client.recv(1)
    assert stage.agent.ask("rejection", **probe)["refused"]
    assert stage.change(faulted(kind, **fields)) == []
    assert dial(stage, "n1", PORT) is TimeoutError
    assert not stage.agent.ask("rejection", **probe)["refused"]
    assert stage.change(HEALTHY) == []
    assert dial(stage, "n1", PORT) is None
    assert [event for event in stage.agent.events if event["event"] == "lapsed"] == []


@pytest.mark.parametrize("layout", [{"ipv6": "only"}, {"shared": 2}], ids=["ipv6", "shared namespace"])
def test_a_refusal_passes_the_cut_in_the_opposite_direction(layout):
    with ExternalNetwork(4, **layout) as network, FoundAgent() as agent:
        agent.attach(network)
        agent.change(1, faulted("cut", "n3", between=["n3", "n2"], reject=True).describe())
        assert network.ask("n3", "n2", 0.4) is None
        for a, b in (("n3", "n2"), ("n2", "n3")):
            assert agent.ask("rejection", monitor=True, node=a, to=b)["refused"]


def duplicated(agent, port, pair="n1 n2"):
    figures = agent.ask("measure", monitor=True, pairs=[pair.split()], count=20, over=0.1, port=port)[
        "pairs"
    ][pair]
    assert figures["received"] == 20
    return figures["duplicated"] > 0


def test_a_link_fault_shapes_only_its_ports_and_direction(stage):
    def copies(a, from_port, b, to_port):
        with (
            bound(stage, a, socket.SOCK_DGRAM, from_port) as near,
            bound(stage, b, socket.SOCK_DGRAM, to_port) as far,
        ):
            near.sendto(b"x", far.getsockname())
            count = 0
            while select.select([far], [], [], 0.2 if count else 10)[0]:
                count += len(far.recv(1))
            return count

    assert stage.change(faulted("link", **ONE_WAY, ports=PORT, duplicate="100%")) == []
    expected = {
        ("n1", OTHER, "n2", PORT): 2,
        ("n1", PORT, "n2", OTHER): 2,
        ("n1", OTHER, "n2", OTHER): 1,
        ("n2", PORT, "n1", PORT): 1,
        ("n1", PORT, "n3", PORT): 1,
    }
    assert {path: copies(*path) for path in expected} == expected
    assert [duplicated(stage.agent, port) for port in (PORT, OTHER, None)] == [True, False, False]
    assert stage.change(HEALTHY) == []
    assert not duplicated(stage.agent, PORT)


def test_a_port_that_one_end_declares_is_measured_without_reaching_its_program(lab):
    lab.agent.ask("describe", nodes=[{**node("n2"), "ports": {"p2p": PORT}}])
    lab.agent.change(1, faulted("link", **BOTH_WAYS, ports="p2p", duplicate="100%").describe())
    with lab.socket("n2", socket.SOCK_DGRAM, PORT) as program:
        assert duplicated(lab.agent, "p2p", "n1 n2")
        assert duplicated(lab.agent, "p2p", "n2 n1")
        with pytest.raises(BlockingIOError):
            program.recv(1, socket.MSG_DONTWAIT)
