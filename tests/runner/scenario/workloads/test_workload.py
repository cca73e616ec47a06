"""Parsing of ``workload`` and its presets."""

import pytest

from runner.engine import credentials, workload_requests
from runner.scenario import load
from runner.scenario.workloads.workload import load_preset, presets
from runner.scenario.workloads.workload_fields import SendFields
from tests.runner.scenario.scenario_texts import marked, scenario

OWN = "{send: {http: /x?$key, ports: {rpc: 1}}}"


def loads(written, **others):
    loaded = load(scenario(more=f"workload: {written}\n", **others))
    assert not loaded.problems
    return loaded.scenario.workload


def test_preset_name_alone_defines_a_workload_with_defaults():
    (load,) = loads("transactions")
    assert (load.name, load.rate_hz, load.send.ask.http) == ("transactions", 10, "/transactions")
    assert load.find.by_height


def test_every_preset_loads_and_has_a_read_back():
    assert {"cometbft", "etcd", "transactions"} <= set(presets())
    for name in presets():
        assert load_preset(name).find or load_preset(name).register, name


def test_overrides_of_the_preset_port_and_login_apply_to_both_write_and_read_back_requests():
    send = "{use: bitcoind, ports: {rpc: 19443}, login: {file: $data/.cookie}}"
    (load,) = loads(f"{{send: {send}, find: {{behind: 20, within: 90s, at: n1}}}}")
    assert (load.name, load.preset, load.send.ask.rpc) == ("bitcoind", "bitcoind", "send")
    for request in (load.send, load.find):
        assert (request.ask.ports, request.ask.login) == ({"rpc": 19443}, {"file": "$data/.cookie"})
    assert (load.find.hash, load.find.behind, str(load.within)) == ("getblockhash", 20, "90s")


def test_path_of_a_preset_applies_to_all_its_requests():
    (load,) = loads("{send: {use: bitcoind, http: /wallet/a}}")
    assert load.send.ask.http == load.find.ask.http == "/wallet/a"
    (load,) = loads("{send: {use: consul-register, http: '/a?dc=1'}}")
    assert load.register.read.ask.http == "/a/v1/kv/$key?consistent&dc=1"


def test_preset_that_uses_a_saved_value_requires_the_setup_step():
    text, positions = marked(scenario(more="workload: {send: «geth}\n"))
    (problem,) = load(text).problems
    assert "'setup' step with 'save: account'" in problem.message
    assert positions == [(problem.line, problem.column)]
    network = "{driver: local, nodes: {count: 4, use: devnet}, setup: {run: [id], of: nodes, save: account}}"
    assert load(f"seatrial: 2\nnetwork: {network}\nworkload: geth\n").problems == []


def test_request_placeholders_are_preserved_at_load_time():
    (load,) = loads("{send: {http: /$name, post: {a: $key, b: 5, c: null}, ports: {rpc: 1}, ok: a.0 == b}}")
    assert load.send.ask.sent == ({"a": "$key", "b": 5, "c": None},)
    assert str(load.send.ok) == "a.0 == b"


@pytest.mark.parametrize("written", ["30/m", "0.5/s"])
def test_rate_is_converted_to_requests_per_second(written):
    assert loads(f"{{send: transactions, rate: {written}}}")[0].rate_hz == 0.5


def test_workloads_with_the_same_preset_get_unique_names():
    assert [one.name for one in loads("[transactions, transactions]")] == ["transactions", "transactions-2"]


def test_workload_program_round_trips_through_the_resolved_scenario():
    text = scenario(more="workload: {send: {program: [./client, 1.10, $$x, $key]}}\n")
    scenario_ = load(text).scenario
    assert scenario_.workload[0].send.program == ("./client", "1.10", "$$x", "$key")
    assert load(scenario_.resolved).scenario.workload == scenario_.workload


def test_workload_command_is_listed_as_an_external_program():
    (one,) = load(scenario(more="workload: {send: {command: [./send, $key]}}\n")).scenario.programs
    assert (one.kind, one.name) == ("workload", "./send")


@pytest.mark.parametrize(
    ("written", "message"),
    [
        ("«[]", "an empty list"),
        ("{send: «transaction}", "did you mean 'transactions'"),
        ("«{rate: 5/s}", "'send' is missing"),
        ("{send: transactions, rate: «50}", "write 50/s"),
        ("{send: transactions, rate: «50000/s}", "at most 20000/s"),
        ("{send: transactions, rate: «50000.0}", "at most 20000/s"),
        ("{send: transactions, rate: «0.0}", "must be above 0"),
        ("{send: transactions, to: {of: n1, «pick: 1}}", "a fixed set of nodes"),
        ("{send: transactions, to: «n9}", "no node, group or step 'n9'"),
        ("{send: «{http: /$key}}", "needs 'ports'"),
        (
            "{send: «{http: /x, ports: {rpc: 1}}, find: {http: /$key, ports: {rpc: 1}}}",
            "every request would be the same",
        ),
        ("{send: {http: /$kye, ports: {rpc: 1}}}", "did you mean 'key'"),
        ("{send: {http: /$key, ports: {rpc: 1}, ok: «fine}}", "such as result.height > 0"),
        ("{send: {rpc: send, «command: [x], params: [$key], ports: {rpc: 1}}}", "cannot be combined"),
        ("{send: {command: [x, $key], «ok: a == 1}}", "cannot be used with 'command'"),
        ("{send: «{http: /$height, ports: {rpc: 1}}}", "allowed in 'find'"),
        ("{send: transactions, «find: {http: /x, ports: {rpc: 1}}}", "'$height'"),
        ("{send: transactions, «read: {http: /x, ports: {rpc: 1}}}", "'read' request must contain '$key'"),
        ("{send: {use: «etdc}}", "did you mean 'etcd'"),
        ("{send: {use: etcd, «post: {a: $key}}}", "a preset has its own request"),
        ("{send: etcd, find: {within: 5s, «ok: a == 1}}", "a custom request"),
        (
            "{send: bitcoind, «find: {rpc: getblock, params: [$hash], ports: {rpc: 1}}}",
            "must be used together",
        ),
        ("[{name: a, send: transactions}, {name: «a, send: transactions}]", "already a workload named 'a'"),
        ("{send: {http: /$key, ports: {rpc: 1}, headers: {Api-Key: «abc}}}", "copied into the run's folder"),
    ],
)
def test_invalid_workload_gives_one_error_at_its_position(written, message):
    text, positions = marked(scenario(more=f"workload: {written}\n"))
    (problem,) = load(text).problems
    assert message in problem.message
    assert positions in ([], [(problem.line, problem.column)])


BY_KEY = "{name: kv, send: {http: /$key, ports: {rpc: 1}}, find: {http: /$key, ports: {rpc: 1}}}"
BY_PROGRAM = "{name: kv, send: {program: [./client]}, find: {program: [./client]}}"
BLIND = "{name: kv, send: {http: /$key, ports: {rpc: 1}}}"
SPLIT = "{at: 10s, for: 20s, partition: halves, name: split}"


@pytest.mark.parametrize(
    ("written", "expectation", "message"),
    [
        ("", "{always: «nothing_lost}", "needs a workload"),
        ("transactions", "{always: {nothing_lost: «transaction}}", "did you mean 'transactions'"),
        ("transactions", "{always: {serves: {load: «kv}}}", "there is no workload 'kv'"),
        (BLIND, "{always: «nothing_lost}", "give it a 'find'"),
        (BY_KEY, "{always: «nothing_twice}", "'$height'"),
        (BY_KEY, "{always: «included}", "'$height'"),
        (BY_PROGRAM, "{always: «nothing_twice}", "whose program reports 'KEY twice' ('counts: true')"),
        ("transactions", "{before: faults, that: «[connected, nothing_lost]}", "cannot be used in a trigger"),
    ],
)
def test_unevaluable_workload_predicate_is_rejected_at_load_time(written, expectation, message):
    more = f"workload: {written}\n" if written else ""
    text, positions = marked(scenario(more=more, step=SPLIT, expect=expectation))
    (problem,) = load(text).problems
    assert message in problem.message
    assert positions == [(problem.line, problem.column)]


@pytest.mark.parametrize(
    "more",
    [
        "timeline: [{at: 1s, for: 9s, until: «{not: included}, partition: halves}]",
        "timeline: [{when: «nothing_lost, within: 9s, for: 9s, partition: halves}]",
        "timeline: [{at: 1s, restart: nodes, roll: {next: «nothing_twice, within: 9s}}]",
        "abort: [{when: «{not: nothing_lost}}]",
    ],
)
def test_end_of_run_predicates_are_rejected_as_live_conditions(more):
    text, positions = marked(scenario(more=f"workload: transactions\n{more}\n"))
    (problem,) = load(text).problems
    assert "or 'before'; use 'serves'" in problem.message
    assert positions == [(problem.line, problem.column)]
    for name in ("included", "nothing_lost", "nothing_twice"):
        text = text.replace(name, "serves")
    assert load(text).problems == []


def test_supported_workload_predicates_are_accepted():
    expectation = "{always: [nothing_lost, {nothing_twice: transactions}]}\n{before: faults, that: serves}"
    assert load(scenario(more="workload: transactions\n", expect=expectation)).problems == []
    assert load(scenario(more=f"workload: {BY_KEY}\n", expect="{always: nothing_lost}")).problems == []
    counting = BY_PROGRAM.replace("]}}", "], counts: true}}")
    assert load(scenario(more=f"workload: {counting}\n", expect="{always: nothing_twice}")).problems == []


def test_numeric_find_settings_round_trip_through_the_resolved_scenario():
    parsed = load(scenario(more="workload: {send: transactions, find: {behind: 3, within: 9s}}\n")).scenario
    assert load(parsed.resolved).scenario.workload == parsed.workload


def with_value(path, value):
    return f"{{send: transactions, find: {{http: {path}, ports: {{api: 1}}, value: {value}}}}}"


@pytest.mark.parametrize(
    ("written", "json_path", "text"),
    [("$word", (), "$word"), ("'a[0].b == v$number'", ("a", 0, "b"), "v$number"), ("$key=1", (), "$key=1")],
)
def test_expected_read_back_value_is_parsed_into_a_json_path_and_text(written, json_path, text):
    value = loads(with_value("/$key", written))[0].find.value
    assert (value.json_path, value.text) == (json_path, text)


@pytest.mark.parametrize(
    ("path", "value"),
    [("/$key", "data.value"), ("/$key", "a != $word"), ("/$key", "$word.$name"), ("/$height", "$word")],
)
def test_invalid_expected_value_of_a_read_back_gives_one_error_with_its_line_and_column(path, value):
    text, positions = marked(scenario(more=f"workload: {with_value(path, '«' + value)}\n"))
    (problem,) = load(text).problems
    assert ("'value'" in problem.message, positions) == (True, [(problem.line, problem.column)])


@pytest.mark.parametrize("value", ["0", "1", "1.0", "false", "true", "null", "done"])
def test_a_success_condition_is_shown_as_written(value):
    condition = f"result.code == {value}"
    assert str(SendFields(ok=condition).ok) == condition


def test_signing_preset_waits_for_a_block_unless_the_workload_has_a_timeout():
    send = "{use: evm, key: {env: K}}"
    signed, hurried = loads(f"[{{send: {send}}}, {{send: {send}, timeout: 5s}}]")
    assert (signed.send.signs, str(signed.timeout), str(hurried.timeout)) == (True, "30s", "5s")


@pytest.mark.parametrize(
    "send",
    [
        "evm",
        f"{{use: evm, key: {'c5' * 32}}}",
        f"{{use: evm, key: '0x{'c5' * 32}'}}",
        f"{{use: evm, key: {{env: {'c5' * 32}}}}}",
        f"{{use: evm, key: {{file: '0x{'c5' * 32}'}}}}",
        "{use: etcd, key: {env: K}}",
        "{rpc: eth_sendRawTransaction, ports: {http: 1}}",
        "{http: /$key, ports: {http: 1}, key: {env: K}}",
    ],
)
def test_private_key_is_required_exactly_for_signing_and_is_never_quoted(send):
    (problem,) = load(scenario(more=f"workload: {{send: {send}}}\n")).problems
    assert "key" in problem.message
    assert "c5c5" not in str(problem)


@pytest.mark.parametrize(("key", "is_valid"), [("c5" * 32, True), ("c5" * 20, False), ("f" * 64, False)])
def test_key_and_extra_are_checked_before_the_run(tmp_path, monkeypatch, key, is_valid):
    monkeypatch.setattr(credentials, "register", str)
    (tmp_path / "key").write_text(f"0x{key}\n")
    (signed,) = loads("{send: {use: evm, key: {file: key}}}")
    problems = workload_requests.signing_problems(signed, tmp_path)
    assert (not problems, key[:8] in str(problems)) == (is_valid, False)
    monkeypatch.setattr(workload_requests, "find_spec", lambda _: None)
    assert "seatrial[evm]" in workload_requests.signing_problems(signed, tmp_path)[0]


def test_parameters_can_set_the_numbers_of_a_request():
    written = "{send: {use: evm, key: {env: K}, ports: {http: $port}}, find: {behind: $depth}}"
    (signed,) = loads(written + "\nparameters: {port: 9650, depth: 2}")
    assert (signed.send.ask.ports, signed.find.behind) == ({"http": 9650}, 2)
