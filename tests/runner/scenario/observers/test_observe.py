"""Parsing of ``observe`` and its presets."""

import re
import textwrap
from pathlib import Path

import pytest

from runner.scenario import load
from runner.scenario.observers import observe
from runner.scenario.reference.explain import explain, text

NETWORK = "seatrial: 2\nnetwork:\n  driver: local\n  nodes: {count: 2, run: [x]}\n  observe: "
PRESET = """about: A network that nobody has heard of.
source: https://example.org/api
tried: documented
observe:
  - {http: /status, ports: {rpc: 26657}, facts: {height: h}}
  - {http: /peers, ports: {admin: 9000}, every: 2s, facts: {peers: p}}
"""


@pytest.fixture
def preset(tmp_path, monkeypatch):
    (tmp_path / "unheard.yaml").write_text(PRESET)
    monkeypatch.setattr(observe, "PRESETS", tmp_path)
    observe.preset.cache_clear()
    observe._plain_preset.cache_clear()
    yield
    observe.preset.cache_clear()
    observe._plain_preset.cache_clear()


def asks(observe):
    loaded = load(NETWORK + observe + "\n")
    assert not loaded.problems
    return loaded.scenario.network.observe


def test_preset_ports_and_polling_interval_can_be_overridden(preset):
    plain = asks("unheard")
    assert [(a.http, dict(a.ports)) for a in plain] == [
        ("/status", {"rpc": 26657}),
        ("/peers", {"admin": 9000}),
    ]
    changed = asks("{use: unheard, every: 1s, ports: {rpc: 1}}")
    assert [dict(a.ports) for a in changed] == [{"rpc": 1}, {"admin": 9000}]
    assert [a.every.seconds() for a in changed] == [1, 2]


@pytest.mark.parametrize(
    ("use", "base", "paths"),
    [
        ("geth", "/ext/bc/C/rpc", {"/ext/bc/C/rpc"}),
        ("geth", "/rpc/", {"/rpc/"}),
        ("unheard", "/chain/", {"/chain/status", "/chain/peers"}),
        ("unheard", "/?chain=1", {"/status?chain=1", "/peers?chain=1"}),
    ],
)
def test_preset_requests_go_under_the_given_path(request, use, base, paths):
    if use == "unheard":
        request.getfixturevalue("preset")
    assert {query.http for query in asks(f"{{use: {use}, http: '{base}'}}")} == paths


@pytest.mark.parametrize("use", ["devnet", "spacemesh-grpc"])
def test_path_is_rejected_for_a_preset_that_cannot_use_it(use):
    assert len(load(f"{NETWORK}{{use: {use}, http: /api}}").problems) == 1


def test_presets_and_custom_queries_can_be_mixed_in_one_list(preset):
    found = asks("[unheard, {rpc: version, ports: {rpc: 1}, facts: {version: .}}]")
    assert [a.rpc for a in found] == [None, None, "version"]


def test_explain_prints_the_preset_file(preset):
    assert PRESET in text(explain("unheard"))
    assert explain("unheard")["facts"] == ["height", "peers"]


def test_every_preset_loads_with_usable_queries():
    for name, one in observe.all_presets().items():
        assert one.queries, name
        assert all(query.ports or query.command or query.log or query.is_derived for query in one.queries), (
            name
        )


def test_post_body_keeps_its_types_and_round_trips():
    text = NETWORK.replace("network:", "parameters: {n: 7}\nnetwork:", 1)
    sent = "{http: /, ports: {r: 1}, facts: {a: b}, post: {run: 5, log: 1.5, none: null, n: $n, t: 'x$n'}}"
    made = load(text + sent + "\n").scenario
    wanted = {"run": 5, "log": 1.5, "none": None, "n": 7, "t": "x7"}
    assert made.network.observe[0].sent == (wanted,)
    assert load(made.resolved).scenario.network.observe == made.network.observe


@pytest.mark.parametrize(
    ("observe", "why"),
    [
        ("[]", "an empty list"),
        ("{ports: {r: 1}}", "needs a preset ('use') or a query"),
        (
            "{http: /, ports: {r: 1}, facts: {h: {not: a, each: b}}}",
            "is not a valid fact definition: write a JSON path",
        ),
        ("{http: /, ports: {r: 1}, facts: {h: [a]}}", "a point [HEIGHT, HASH]"),
        ("{rpc: x, ports: {r: 1}}", "'rpc' needs 'facts'"),
        (
            "{rpc: x, ports: {r: 1}, post: 1, facts: {h: a}}",
            "'post' cannot be used with 'rpc', only with http",
        ),
        (
            "{http: /, ports: {r: 1}, params: [1], facts: {h: a}}",
            "'params' cannot be used with 'http', only with rpc",
        ),
        ("{http: /, facts: {h: a}}", "needs 'ports'"),
        ("{use: devnet, facts: {h: a}}", "cannot be added to a preset"),
        (
            "{http: /, rpc: a, prometheus: /, ports: {r: 1}, facts: {a: b}}",
            "'rpc' and 'prometheus' cannot be combined",
        ),
        ("{prometheus: /m, ports: {r: 1}, facts: {a: b c}}", "is not a valid series"),
        ("{prometheus: /m, ports: {r: 1}, facts: {a: [b, c]}}", "must be a single series"),
        ("[{facts: {a: b}}]", "the first item of 'observe' must be a query"),
        ("{log: '(?P<a>b)', every: 1s}", "'every' cannot be used with 'log'"),
        ("{log: 'a('}", "invalid regular expression"),
        ("{log: 'a(b)'}", "add a named group"),
        ("{command: [a], ports: {r: 1}, facts: {a: b}}", "'ports' cannot be used with 'command'"),
        ("{http: /, ports: {r: 1}, login: me, facts: {a: b}}", "a mapping"),
        ("{http: /, ports: {r: 1}, login: {env: A, file: b}, facts: {a: b}}", "write {env: NAME} or"),
        ("[devnet, devnt]", "did you mean 'devnet'?"),
    ],
)
def test_invalid_observe_section_gives_exactly_one_error(observe, why):
    (problem,) = load(NETWORK + observe + "\n").problems
    assert why in problem.message
    assert problem.line == 5


def test_expectations_can_use_facts_from_a_group_observer():
    group = "{run: [x], ports: {r: 1}, observe: {http: /, facts: {leader: l}}}"
    text = f"seatrial: 2\nnetwork: {{driver: local, nodes: {group}}}\nexpect: [{{always: {{agree: FACT}}}}]\n"
    assert not load(text.replace("FACT", "leader")).problems
    assert "no observer provides the fact 'leder'" in load(text.replace("FACT", "leder")).problems[0].message


def test_observer_command_is_listed_as_an_external_program():
    (program,) = load(NETWORK + "{command: [redis-cli, info], facts: {role: role}}\n").scenario.programs
    assert (program.kind, program.name, program.runs) == ("query", "redis-cli", "redis-cli info")
    assert program.at.line == 5


def test_block_queried_by_height_is_recognised_as_a_block_fact():
    (query,) = asks("{rpc: getblockhash, params: [$height], ports: {r: 1}, facts: {head: [$height, .]}}")
    assert query.facts == {"head": ["$height", "."]}
    assert observe.points_in([query]) == {"head"}


DOCS = Path(__file__).resolve().parents[4] / "docs"


def documented_fragments():
    """Yield the partial scenarios of the pages on observing and checking nodes."""
    for page in ("observing", "participants", "peer-graph", "roles"):
        blocks = re.findall(r"```yaml\n(.+?)```", (DOCS / f"{page}.md").read_text(), re.S)
        for number, block in enumerate(blocks):
            if not block.startswith("network"):
                yield pytest.param(block, id=f"{page}-{number}")


@pytest.mark.parametrize("fragment", [*documented_fragments()])
def test_documented_examples_load_without_errors(fragment):
    head = "seatrial: 2\ntimeline: [{at: 1s, for: 1s, kill: n1}]\n"
    network = "network:\n  driver: local\n  nodes: {count: 3, run: [x]}\n"
    example = head + network + textwrap.indent(fragment, "" if fragment.startswith("expect") else "  ")
    assert load(fragment if fragment.startswith("seatrial:") else example).problems == []


@pytest.mark.parametrize(
    ("observe", "valid"), [(["beacon", {"use": "geth"}], False), (["geth", "etcd"], True)]
)
def test_two_presets_that_observe_different_chains_on_the_same_node_are_rejected(observe, valid):
    network = {"driver": "local", "nodes": {"run": ["x"]}, "observe": observe}
    assert (load({"seatrial": 2, "network": network}).scenario is not None) is valid


def test_a_stored_run_with_two_chain_presets_still_opens():
    network = {"driver": "local", "nodes": {"run": ["x"]}, "observe": ["beacon", "geth"]}
    assert load({"seatrial": 1, "network": network, "resolved": {"file": "old.yaml"}}).problems == []


def test_polling_interval_in_seconds_overrides_a_preset_interval_given_in_slots(preset, tmp_path):
    (tmp_path / "unheard.yaml").write_text(PRESET.replace("every: 2s", "every: 1 slot"))
    changed = asks("{use: unheard, every: 3s}\n  units: {slot: 6s}")
    assert [query.every.seconds() for query in changed] == [3, 3]
