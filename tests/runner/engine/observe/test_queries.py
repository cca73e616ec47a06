"""The endpoints and intervals of node queries."""

from pathlib import Path

from runner.engine.observe.queries import build_queries, fetch_entry, sampling_interval_s
from runner.scenario import load

NETWORK = """seatrial: 2
network:
  driver: local
  observe: {{http: /, ports: {{rpc: 8000}}, facts: {{height: h}}}}
  nodes:
    - {{group: a, names: a, count: 2, run: [x]{a}}}
    - {{group: b, names: b, count: 2, run: [x]{b}}}
    - {{group: c, use: devnet{c}}}
"""


def queries_for(a="", b="", c="", observe=True):
    text = NETWORK.format(a=a, b=b, c=c)
    if not observe:
        text = "\n".join(line for line in text.splitlines() if "observe: {http: /," not in line) + "\n"
    loaded = load(text)
    assert not loaded.problems
    return build_queries(loaded.scenario, ("a1", "b2", "c"))


def test_group_can_define_its_own_queries():
    first = "{rpc: eth_x, params: [1], ports: {r: 1}, facts: {head: [n, h]}}"
    second = "{http: /p, every: 5s, ports: {r: 2}, facts: {peers: p}}"
    found = queries_for(b=f", observe: [{first}, {second}]")
    assert [q.key for q in found["b2"]] == ["b2", "b2/1"]
    assert [q.observer.port for of in found.values() for q in of] == [8000, 1, 2, 8000]
    assert sampling_interval_s(found) == 0.5
    first, second = (fetch_entry(q, 0.5, Path(), "", str) for q in found["b2"])
    assert first["post"]["method"] == "eth_x"
    assert "every" not in first
    assert second == {"key": "b2/1", "node": "b2", "port": 2, "path": "/p", "every": 5.0}


def test_named_port_of_a_query_resolves_to_the_port_that_the_group_declares():
    assert queries_for(a=", ports: {rpc: 9000}")["a1"][0].observer.port == 9000


def test_without_an_observe_section_only_devnet_nodes_get_a_default_query():
    found = queries_for(observe=False)
    assert found["a1"] == ()
    assert found["c"][0].observer.name == "devnet"


def test_query_can_target_the_nodes_address():
    own = ", observe: {http: '/$name', on: address, ports: {rpc: 1}, facts: {a: b}}"
    (one,) = queries_for(a=own)["a1"]
    entry = fetch_entry(one, 0.5, Path(), "10.0.0.7", lambda text: text.replace("$name", "a1"))
    assert (entry["host"], entry["path"]) == ("10.0.0.7", "/a1")


def test_fact_expression_can_use_the_nodes_own_name():
    own = """, observe: {http: /, ports: {rpc: 1}, facts: {leads: "leader == '$name'"}}"""
    text = NETWORK.format(a=own, b="", c="")
    names = ("a1", "a2")
    put_of = {name: (lambda text, name=name: text.replace("$name", name)) for name in names}
    found = build_queries(load(text).scenario, names, put_of)
    facts = [found[name][0].observer.reading('{"leader": "a2"}').facts for name in names]
    assert facts == [{"leads": False}, {"leads": True}]


def test_polling_interval_can_use_protocol_time_units():
    text = "seatrial: 2\nnetwork: {driver: local, units: {epoch: 3s}, nodes: {run: [x]}, observe: ASK}\n"
    for source in ("http: /, ports: {r: 1}, facts: {a: b}", "use: cometbft"):
        loaded = load(text.replace("ASK", f"{{{source}, every: 2 epochs}}"))
        assert not loaded.problems
        assert {one.every_s for one in build_queries(loaded.scenario, ("n1",))["n1"] if one.is_polled} == {
            6.0
        }
