"""Non-JSON responses: Prometheus text, command output and log lines."""

import pytest

from runner.observers.client_output import parse_output
from runner.observers.commands import command
from runner.observers.logs import log
from runner.observers.observer import InvalidResponse
from runner.observers.prometheus import InvalidSelector, parse_selector, prometheus

METRICS = """# HELP height The height.
# TYPE height gauge
height 1.2e+03
bytes_total{dir="in",peer="a, \\"b\\" }"} 5
bytes_total{dir="out",peer="c"} 7 1767323045000
bytes_total{dir="out",peer="d"} 8 # {trace_id="x"} 1
build_info{version="1.10",go="1.2"} 1
load NaN
odd line
"""


def measured(**facts):
    return prometheus("/metrics", 80, facts).reading(METRICS)


def test_prometheus_series_is_selected_by_its_labels():
    facts = measured(
        height="height",
        got='bytes_total{dir="in"}',
        sent='bytes_total{peer="d", dir="out"}',
        version="build_info.version",
        odd='bytes_total{peer="a, \\"b\\" }"}',
    ).facts
    assert facts == {"height": 1200, "got": 5, "sent": 8, "version": "1.10", "odd": 5}
    assert isinstance(facts["height"], int)


def test_selector_matching_several_series_yields_no_fact():
    reading = measured(sent='bytes_total{dir="out"}', height="height")
    assert reading.facts == {"height": 1200}
    assert "2 series match 'bytes_total{dir=\"out\"}': add labels" in reading.problem


def test_series_without_a_value_yields_no_fact():
    assert measured(load="load").facts == {}
    assert measured(leader="has_leader").problem == "the metrics endpoint has no series has_leader"


def test_prometheus_observer_asks_the_agent_only_for_the_metrics_that_its_facts_use():
    observer = prometheus("/m", 1, {"a": 'x{b="c"}', "b": "y.z", "c": "x"})
    assert observer.request == {"keep": ["x", "y"]}


@pytest.mark.parametrize("text", ["a b", 'x{a="b"', "x{a=b}", "", "5x", "a.b.c"])
def test_invalid_series_selector_is_rejected(text):
    with pytest.raises(InvalidSelector):
        parse_selector(text)


def test_command_output_is_parsed_as_json_key_value_lines_or_a_scalar():
    info = "# Replication\r\nrole:master\r\nconnected_slaves:2\r\nmaster_replid:00ab\r\nlag = 0.5\n"
    facts = {"role": "role", "replicas": "connected_slaves", "lag": "lag"}
    read = command("redis-cli", facts, {}).reading
    assert read(info).facts == {"role": "master", "replicas": 2, "lag": 0.5}
    assert read('{"role": "x"}').facts == {"role": "x"}
    assert command("c", {"height": "."}, {}).reading("12\n").facts == {"height": 12}
    assert command("c", {"said": "."}, {}).reading("PONG\n").facts == {"said": "PONG"}
    with pytest.raises(InvalidResponse, match="printed nothing"):
        parse_output(" \n")


@pytest.mark.parametrize(
    ("line", "value"),
    [
        *((line, "a b") for line in ('k="a b"', "k: 'a b'", 'k: "a b",', 'k = "a b"; # note')),
        ('k="12"', 12),
        ('k="a", "b"', '"a", "b"'),
        ('k=5"', '5"'),
    ],
)
def test_quotes_around_a_value_in_command_output_are_dropped(line, value):
    assert command("c", {"k": "k"}, {}).reading(line).facts == {"k": value}


def test_named_regex_groups_in_a_log_line_become_facts():
    read = log(r"height=(?P<height>\d+)(?: hash=(?P<hash>\w+))?").reading
    assert read("committed height=41 hash=ab").facts == {"height": 41, "hash": "ab"}
    assert read("committed height=42").facts == {"height": 42}


@pytest.mark.parametrize("text", ["state: 4\nhost: a:1", "state\t4\nhost\ta:1", "state\t= 4\nhost\t: a:1"])
def test_a_number_in_key_value_lines_compares_as_a_number(text):
    facts = {"bare": "state == 4", "quoted": "state != `4`", "text": "state == '4'", "host": "host"}
    found = command("status", facts, {}).read(text).facts
    assert found == {"bare": True, "quoted": False, "text": True, "host": "a:1"}
