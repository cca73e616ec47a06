"""Following and auditing a chain, on a virtual clock: empty slots, reorgs, pruning and errors."""

import heapq
import json
from itertools import count
from types import SimpleNamespace

import pytest

from faults.agent.queries.model import QueryResult
from faults.agent.worker.event_loop import MonitorTimer
from faults.agent.workload import block_source, chain_reader
from faults.agent.workload.keys import KeyFinder, key_text

END = 30.0
"""When the audit begins. Block N appears at N seconds."""


class Chain:
    """The event loop and the node. ``block(t, height)`` returns key numbers or an HTTP status."""

    def __init__(self, block, tip):
        self.block, self.tip, self.now, self.timers, self.order = block, tip, 0.5, [], count()
        self.future_requests = 0

    def at(self, when, call):
        timer = MonitorTimer(call)
        heapq.heappush(self.timers, (when, next(self.order), timer))
        return timer

    def ask(self, question, timeout, done):
        if b"eth_blockNumber" in question.data:
            done(QueryResult(self.now, 200, json.dumps({"result": hex(self.tip(self.now))}).encode()))
            return SimpleNamespace(done=None)
        height = int(question.data.split()[1][1:])
        self.future_requests += height > self.tip(self.now)
        block = self.block(self.now, height) if height <= self.tip(self.now) else 404
        if isinstance(block, int):
            done(QueryResult(self.now, block, b"{}"))
        else:
            done(
                QueryResult(
                    self.now, 200, json.dumps([key_text("st0", (0, n)).decode() for n in block]).encode()
                )
            )
        return SimpleNamespace(done=None)

    def run(self):
        while self.timers:
            when, _, timer = heapq.heappop(self.timers)
            self.now = max(self.now, when)
            if timer.call:
                timer.call()


@pytest.fixture(params=[None, {"method": "eth_blockNumber"}], ids=["probing", "reported-tip"])
def audited(monkeypatch, request):
    """Return the audit's result and event, and the interval in which each key's block appeared."""

    def run(block, behind=0, tip=int):
        run.chain = chain = Chain(block, tip)
        for module in (chain_reader, block_source):
            monkeypatch.setattr(module, "monotonic", lambda: chain.now)
        described = {"node": "n1", "port": 1, "path": "/$height", "behind": behind, "tip": request.param}
        reader = chain_reader.ChainReader(chain, chain, KeyFinder("st0"), described, 5.0)
        chain.at(0.0, reader.step)
        chain.at(END, lambda: reader.audit({0: [range(2)]}, 10.0, END))
        chain.run()
        events = reader.report(0.0)
        times = {keys["0"]: (a and -a, -b) for event in events for a, b, keys in event.get("blocks", ())}
        return reader.result(), next((event for event in events if event.get("audit")), None), times

    run.reports_tip = bool(request.param)
    return run


def healthy(t, height):
    return {3: [0], 21: [1]}.get(height, [])


@pytest.mark.parametrize("empty", [range(1, 3), range(0, 99, 2), range(5, 20)])
def test_empty_slots_are_skipped(audited, empty):
    result, audit, _ = audited(lambda t, height: 404 if height in empty else healthy(t, height))
    assert (result, audit["of"]) == (True, {"0": "0-1"})


def test_inclusion_time_excludes_the_wait_for_confirmations(audited):
    assert audited(healthy, behind=6)[2] == {"0": (2.5, 3.5), "1": (20.5, 21.5)}


@pytest.mark.parametrize(("followed_s", "has_given_up"), [(10, True), (1800, False)])
def test_the_audit_of_a_long_run_gets_more_time(monkeypatch, followed_s, has_given_up):
    chain = Chain(healthy, int)
    monkeypatch.setattr(chain_reader, "monotonic", lambda: chain.now)
    reader = chain_reader.ChainReader(
        chain, chain, KeyFinder("st0"), {"node": "n1", "port": 1, "path": "/$height"}, 5.0
    )
    chain.now += followed_s
    reader.audit({0: [range(2)]}, 10.0)
    chain.now += 60
    assert (reader.result() is not None) == has_given_up


def test_a_key_that_a_reorg_dropped_is_not_found(audited):
    result, audit, times = audited(lambda t, height: [] if t > 25 and height == 3 else healthy(t, height))
    assert (result, audit["of"], list(times)) == (True, {"0": "1"}, ["1"])


def test_a_key_that_a_reorg_moved_is_found_once_with_its_later_inclusion_time(audited):
    result, audit, times = audited(lambda t, h: {21: [1], 27: [0]}.get(h, []) if t > 25 else healthy(t, h))
    assert (result, audit["of"], "twice" in audit, times["0"]) == (True, {"0": "0-1"}, False, (26.5, 27.5))


def test_audit_finds_no_keys_if_all_blocks_have_disappeared(audited):
    result, audit, _ = audited(lambda t, height: 404 if t > 25 else healthy(t, height))
    assert (result, audit["of"]) == (True, {})


@pytest.mark.parametrize(
    ("block", "why"),
    [
        (lambda t, height: 500 if t > 25 else healthy(t, height), "status 500"),
        (lambda t, height: 500 if height == 21 else healthy(t, height), "status 500"),
        (lambda t, height: 404 if height < t - 10 else healthy(t, height), "pruned"),
    ],
)
def test_server_errors_and_pruned_blocks_fail_the_audit_instead_of_counting_as_empty_slots(
    audited, block, why
):
    result, audit, _ = audited(block)
    assert why in result
    assert audit is None


def test_a_node_is_rarely_asked_for_blocks_that_it_cannot_have(audited):
    assert audited(healthy)[2] == {"0": (2.5, 3.5), "1": (20.5, 21.5)}
    assert audited.chain.future_requests <= (1 if audited.reports_tip else 1.5 * END)


@pytest.mark.parametrize(
    ("last_write", "tip", "confirmed"),
    [
        (30, lambda t: min(int(t), 30), True),
        (29, lambda t: min(int(t), 30), True),
        (27, lambda t: min(int(t), 30), False),  # it made empty blocks
        (20, lambda t: min(int(t), 20), False),  # it halted under load
        (6, lambda t: min(int(t / 5), 6), False),  # its next block is hardly late
    ],
)
def test_confirmations_are_awaited_unless_only_writes_cause_blocks(audited, last_write, tip, confirmed):
    result, audit, _ = audited(lambda t, height: {1: [0], last_write: [1]}.get(height, []), 4, tip)
    assert (result, audit["of"], audit["on_demand"]) == (True, {"0": "0-1" if confirmed else "0"}, confirmed)
    assert (audited.chain.now < END + 10) is confirmed
