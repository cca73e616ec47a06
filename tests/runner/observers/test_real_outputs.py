"""Error responses, thousands separators and metrics that do not exist yet, from scenario to facts."""

import pytest

from runner.engine.observe.node_facts import initial_states
from runner.engine.observe.queries import build_queries
from runner.scenario.loader import load

TYPE = "# TYPE up gauge\n"


def loaded(query):
    nodes = "{count: 1, run: [node], ports: {api: 80}}"
    return load(f"seatrial: 2\nnetwork: {{driver: local, nodes: {nodes}, observe: {query}}}\n")


def state_of(query):
    return initial_states(build_queries(loaded(query).scenario, ["n1"])["n1"], 0.5)[0]


def respond(state, status, body=None):
    key = state.definition.key
    sample = {"answers": {key: status < 300 or f"status {status}"}, "statuses": {key: status}}
    state.update(sample | ({} if body is None else {"bodies": {key: body}}), 1.0, lambda _, t: t)
    return state.is_responsive, state.facts


def test_a_query_that_does_not_decide_whether_the_node_is_up_reads_a_503():
    queries = "[{http: /s, facts: {height: h}}, {http: /h, facts: {ok: healthy}}]"
    _, health = initial_states(build_queries(loaded(queries).scenario, ["n1"])["n1"], 0.5)
    assert respond(health, 503, '{"healthy": false}') == (True, {"ok": False})
    assert respond(health, 500, '{"healthy": true}') == (False, {})


def test_only_an_accepted_error_status_is_a_response():
    plain = state_of("{http: /h, facts: {ok: healthy}}")
    accepting = state_of("{http: /h, accept: 503, facts: {ok: healthy}}")
    assert respond(plain, 503, '{"healthy": false}') == (False, {})
    assert respond(accepting, 503, '{"healthy": false, "error": "no peers"}') == (True, {"ok": False})
    assert respond(accepting, 500) == (False, {})
    assert respond(accepting, 503, "<html>") == (False, {})


def test_status_is_read_again_although_the_body_is_unchanged():
    state = state_of("{http: /h, accept: [4xx, 5xx], facts: {code: $http_status, ok: $http_status == 200}}")
    assert respond(state, 200, "") == (True, {"code": 200, "ok": True})
    assert respond(state, 206) == (True, {"code": 206, "ok": False})
    assert respond(state, 503) == (True, {"code": 503, "ok": False})
    assert respond(state, 429) == (None, {})


def test_status_can_be_combined_with_the_body():
    query = "{http: /h, accept: 5xx, facts: {ok: $http_status == 200 && healthy}}"
    state = state_of(query)
    assert respond(state, 200, '{"healthy": true}') == (True, {"ok": True})
    assert respond(state, 503) == (True, {"ok": False})
    assert respond(state, 200, '{"healthy": false}') == (True, {"ok": False})


def test_list_in_an_error_response_gives_its_items_and_no_defaults():
    facts = "{ok: error == null, errors: 'length(errors || `[]`)', first: 0.up, down: 'length([?!up])'}"
    state = state_of(f"{{http: /h, accept: 503, facts: {facts}}}")
    assert respond(state, 503, '[{"up": false}]') == (True, {"first": False, "down": 1})


def test_error_response_gives_its_text_and_no_defaults():
    state = state_of("{http: /h, accept: 5xx, facts: {errors: 'errors || `0`', text: .}}")
    assert respond(state, 503, "syncing\n") == (True, {"text": "syncing"})
    assert "errors" not in respond(state, 503, '{"detail": "down"}')[1]
    assert respond(state, 200)[1]["errors"] == 0


@pytest.mark.parametrize(
    "query",
    [
        "{http: /h, facts: {code: $http_status}}",
        "{http: /h, accept: 99, facts: {a: a}}",
        "{http: /$height, accept: 404, facts: {head: [$height, hash]}}",
        "{prometheus: /m, accept: 503, facts: {a: a}}",
        "{prometheus: /m, facts: {a: info.version || 0}}",
        "{http: /h, thousands: [b], facts: {a: a}}",
        "{use: geth, accept: 503}",
    ],
)
def test_misplaced_key_is_refused(query):
    assert len(loaded(query).problems) == 1


@pytest.mark.parametrize(
    ("text", "number"),
    [
        *[("35,689,685", 35689685), ("1_000", 1000), ("1\u202f000", 1000), ("-1'000", -1000), ("7", 7)],
        *[(text, None) for text in ("1,2,3", "1,5", "0,123", "1,234 567", "1234,567", "1.234,5")],
    ],
)
def test_separators_are_removed_only_from_heights_and_listed_facts(text, number):
    state = state_of("{log: '(?P<height>.*)/(?P<gas>.*)/(?P<ids>.*)', thousands: [gas]}")
    facts = state.add_log_line(f"{text}/{text}/101,102", 1.0, lambda _, t: t)
    assert (facts["height"], facts.get("gas"), facts["ids"]) == (number or text, number, "101,102")


@pytest.mark.parametrize("default", ["|| 0", "or 0", "or vector(0)"])
@pytest.mark.parametrize(
    ("status", "body", "value"),
    [
        (200, TYPE + 'votes_total{kind="valid"} 3', 3),
        (200, TYPE + 'votes_total{kind="invalid"} 3', 0),
        (200, TYPE, 0),
        (200, TYPE + 'votes_total{kind="Valid"} 3', None),
        (200, TYPE + 'votes_total{kind="valid",a="1"} 3\nvotes_total{kind="valid",a="2"} 3', None),
        (200, "", None),
        (200, '{"votes": 1}', None),
        (503, TYPE, None),
    ],
)
def test_default_of_a_metric_needs_a_valid_scrape_without_the_series(default, status, body, value):
    state = state_of(f"""{{prometheus: /m, facts: {{votes: 'votes_total{{kind="valid"}} {default}'}}}}""")
    assert "# TYPE " in state.definition.observer.request["keep"]
    assert respond(state, status, body)[1].get("votes") == value


@pytest.mark.parametrize(("written", "sent"), [("params: {}, ", {}), ("params: [], ", []), ("", [])])
def test_empty_params_are_sent_as_written(written, sent):
    state = state_of(f"{{rpc: status, {written}facts: {{a: a}}}}")
    assert state.definition.observer.request["post"]["params"] == sent


@pytest.mark.parametrize(("text", "number"), [("35,689,685,", 35689685), ("999,", 999), ("1 234 ", 1234)])
def test_separator_after_a_number_is_ignored(text, number):
    state = state_of("{http: /h, thousands: [a], facts: {a: a, height: a}}")
    assert respond(state, 200, f'{{"a": "{text}"}}') == (True, {"a": number, "height": number})
