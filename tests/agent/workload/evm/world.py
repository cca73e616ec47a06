"""EVM clients against simulated chains in simulated time."""

import heapq
import json
from itertools import count
from types import SimpleNamespace

from faults.agent.queries.model import Exchange, QueryResult
from faults.agent.worker.event_loop import MonitorTimer
from faults.agent.workload.evm import (
    accounts,
    contract_sender,
    execution_reader,
    large_writes,
    rpc,
    transport,
)
from faults.agent.workload.outcomes import ACKED
from tests.builders.evm_chain import Transaction

TIMEOUT_S = 5.0


def decode(raw):
    fields = json.loads(raw)
    sender, to = f"@{fields['from']}", f"@{fields['to']}"
    return Transaction(
        sender, fields["nonce"], fields["price"], to, *map(fields.get, ("value", "data", "gas", "tip"))
    )


class Signer:
    def __init__(self, *_, done, compare):
        self.done = done

    def call(self, number, request):
        if "creator" in request:
            request = f"{request['creator']}/{request['nonce']}"
        self.done((0, number), 0, (ACKED, f"@{request}" if isinstance(request, str) else json.dumps(request)))

    look = close = lambda *_: None


class World:
    """Is the clients' event loop and HTTP client. Node i serves ``chains[i]``, or is down if that is None."""

    def __init__(self, monkeypatch):
        self.now, self.timers, self.order, self.outcomes = 0.0, [], count(), {}
        self.loses = lambda method: ""
        for module in (transport, accounts, rpc, contract_sender, execution_reader, large_writes):
            monkeypatch.setattr(module, "monotonic", lambda: self.now)
        monkeypatch.setattr(transport, "_Signer", Signer)
        monkeypatch.setattr(rpc, "QueryRouter", lambda *_: SimpleNamespace(ask=self.ask, close=lambda: None))

    def start(self, *chains, behind=0, **more):
        self.chains, self.behind = list(chains), behind
        self.clients = [self.client(stream, **more) for stream in range(len(chains))]
        self.run(2, send=False)
        return self.run(3)

    def client(self, stream, contracts=None, **more):
        settings = {"streams": len(self.chains), "behind": self.behind, "env": {}, "contracts": contracts}
        described = {"node": str(stream), "port": 1, "stream": stream, "evm": settings, **more}
        return transport.EvmTransport(self, None, "st", described, self.done)

    def done(self, request, _at, outcome):
        assert str(request) not in self.outcomes
        self.outcomes[str(request)] = outcome

    def at(self, when, call):
        heapq.heappush(self.timers, (when, next(self.order), timer := MonitorTimer(call)))
        return timer

    def ask(self, query, _timeout, done):
        exchange, chain = Exchange(query, done), self.chains[int(query.node)]
        call = json.loads(query.data.partition(b"\r\n\r\n")[2])
        lost = self.loses(call["method"])
        if chain is None or lost == "request":
            exchange.settle(QueryResult(0, why="refused"))
        else:
            response = QueryResult(0, 200, json.dumps(chain.respond(call)).encode())
            exchange.settle(QueryResult(0, why="reset") if lost else response)
        return exchange

    def run(self, seconds, *, send=True, seal=True):
        """Send two writes a second to each node, and seal as often. Return the requests."""
        sent = []
        for _ in range(int(2 * seconds)):
            for stream, client in enumerate(self.clients):
                if send:
                    request = (stream, next(self.order))
                    sent.append(str(request))
                    client.ask(request, str(request).encode(), self.now + TIMEOUT_S)
                client.look(self.now)
            end = self.now + 0.5
            while self.timers[0][0] <= end:
                when, _, timer = heapq.heappop(self.timers)
                self.now = max(self.now, when)
                timer.call()
            self.now = end
            for chain in filter(None, dict.fromkeys(self.chains) if seal else ()):
                chain.seal()
        return sent

    def kinds(self, requests):
        self.run(TIMEOUT_S + 1, send=False)
        return {self.outcomes[request][0] for request in requests}

    @property
    def acknowledged(self):
        return {request for request, (kind, _) in self.outcomes.items() if kind == ACKED}
