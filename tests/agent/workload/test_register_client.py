"""The operations that a register stream chooses."""

from types import SimpleNamespace

from faults.agent.workload import outcomes, register_client
from faults.agent.workload.register_transports import Response


def test_no_register_is_overwritten_between_an_outage_and_the_first_read(monkeypatch):
    calls, serves = [], False

    def open_transport(factory, described, responded):
        def call(request, key, operation, until):
            calls.append((operation.kind, operation.key))
            responded(request, 0.0, Response(outcomes.DONE if serves else (outcomes.REFUSED, "status 503")))

        return SimpleNamespace(call=call, look=None, reset=None, close=None)

    monkeypatch.setattr(register_client, "open_transport", open_transport)
    described = {"stream": 0, "register": {"keys": 1, "read": {"path": "/"}}}
    client = register_client.RegisterClient(SimpleNamespace(prefix="st"), described, 1, lambda *_: None)
    for number in range(6):
        serves = number >= 3
        client.ask((0, number), b"", 1.0)
    assert calls[3:] == [("write", "str1"), ("read", "str0"), ("write", "str0")]
