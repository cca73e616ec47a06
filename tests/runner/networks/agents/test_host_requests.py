"""Only the waiting thread runs the event loop, however many hosts a request has."""

import threading
import time

import pytest

from runner.networks.agents.fleet import Fleet


class SlowHost:
    def __init__(self, released):
        self.hello = {"pid": 1, "now": time.monotonic(), "wall_ns": 0}
        self.released, self.returned = released, threading.Event()

    def request(self, do, meanwhile=None, **_):
        if meanwhile:
            try:
                while not self.released.wait(0.01):
                    meanwhile()
            finally:
                self.returned.set()
        return {**self.hello, "now": time.monotonic()}

    def close(self):
        self.released.set()


@pytest.fixture
def hosts():
    released = threading.Event()
    return [SlowHost(released) for _ in range(4)]


@pytest.fixture
def fleet(hosts):
    fleet = Fleet(lambda event: None)
    for i, host in enumerate(hosts):
        fleet.join(f"h{i}", lambda _, host=host: host)
    yield fleet
    fleet.close()


def test_the_callback_runs_in_the_waiting_thread_and_may_send_requests(fleet, hosts):
    threads = set()

    def meanwhile():
        threads.add(threading.current_thread())
        fleet.request("renew", lease=1)
        hosts[0].released.set()

    fleet.request("renew", lease=1, meanwhile=meanwhile)
    assert threads == {threading.current_thread()}


def test_an_error_in_the_callback_releases_the_requests(fleet, hosts):
    with pytest.raises(ZeroDivisionError):
        fleet.request("renew", lease=1, meanwhile=lambda: 1 / 0)
    assert all(host.returned.wait(10) for host in hosts)
