"""One unreachable host does not block the requests and events of other hosts."""

import time

import pytest

from runner.networks.agents.fleet import Fleet
from runner.networks.agents.link import LinkError


class Host:
    """An agent that responds at once, unless its connection is cut."""

    def __init__(self, name):
        self.name, self.cut, self.emit, self.heard = name, False, None, []
        self.hello = {"pid": 1, "now": time.monotonic(), "wall_ns": 0}

    def request(self, do, **fields):
        if self.cut:
            raise LinkError("the pipe is cut", "away")
        self.heard.append(do)
        self.asked = fields
        return {**self.hello, "now": time.monotonic()} if do == "hello" else {"left": [], "by": [self.name]}

    def close(self):
        pass

    def lose(self, **how):
        self.cut = True
        self.emit({"event": "link", "host": self.name, "lost": 1.0, "back": None, **how})

    def began(self, key):
        now = time.monotonic()
        fields = {"asked": now, "at": now, "done": now, "problems": []}
        self.emit({"event": "began", "generation": 1, "key": key, **fields})


@pytest.fixture
def emitted():
    return []


@pytest.fixture
def hosts():
    return Host("east"), Host("west")


@pytest.fixture
def fleet(hosts, emitted):
    instance = Fleet(emitted.append)
    for host in hosts:
        instance.join(host.name, lambda take, host=host: setattr(host, "emit", take) or host)
    instance.place({"n1": "east", "n2": "west"})
    yield instance
    instance.close()


def test_requests_skip_an_unreachable_host_unless_they_need_all_hosts(fleet, hosts):
    hosts[1].lose()
    assert fleet.request("renew", lease=9)["by"] == ["east"]
    assert fleet.reachable
    assert fleet.awaited == fleet.unhealed == {"west"}
    with pytest.raises(LinkError) as error:
        fleet.request("sweep")
    assert error.value.kind == "away"


def test_block_height_to_query_is_sent_only_to_the_host_that_runs_the_query(fleet, hosts):
    fetch = [{"key": "n1 hash", "node": "n1", "port": 1}, {"key": "n2 hash", "node": "n2", "port": 1}]
    fleet.request("observe", fetch=[*fetch, {"node": "n2", "port": 2}], every=1)
    fleet.request("heights", of={"n1 hash": 7, "n2 hash": 8, "n2": 9})
    assert [h.asked["of"] for h in hosts] == [{"n1 hash": 7}, {"n2 hash": 8, "n2": 9}]
    fleet.request("heights", of={"n2 hash": 9})
    assert [h.asked["of"] for h in hosts] == [{"n1 hash": 7}, {"n2 hash": 9}]


def test_fault_is_reported_as_started_once_all_reachable_hosts_confirm_it(fleet, hosts, emitted):
    fleet.request("reconcile", generation=1, changes=[])
    hosts[0].began("cut")
    assert not [e for e in emitted if e["event"] == "began"]
    hosts[1].lose()
    assert [e["key"] for e in emitted if e["event"] == "began"] == ["cut"]


def test_fleet_reports_the_loss_of_its_agents_only_after_the_last_host_is_lost(fleet, hosts, emitted):
    for host in hosts:
        host.lose()
        host.emit({"event": "gone", "why": "its lease is over", "healed": True})
    assert [(e["event"], e["host"]) for e in emitted if e["event"] in ("gone", "given_up")] == [
        ("given_up", "east"),
        ("gone", "west"),
    ]
    assert not fleet.reachable
    assert not fleet.unhealed
    assert (fleet.awaited, fleet.unreachable) == (set(), {"east", "west"})
