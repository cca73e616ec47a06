"""``absent(…)`` and quoted names, read through the agent's line filter as in a run."""

import pytest

from faults.agent.monitor.queries.model import Entry
from runner.observers.prometheus import InvalidSelector, parse_selector, prometheus

OTHERS = "# HELP up Whether it runs.\n# TYPE up gauge\nup 1\n"


def fact(selector, response):
    observer = prometheus("/metrics", 80, {"it": selector})
    kept = Entry({"node": "n1", "port": 80, **observer.request}).filter_lines(response.encode())
    return observer.reading(kept.decode()).facts.get("it")


@pytest.mark.parametrize(
    ("selector", "lines", "expected"),
    [
        ("errors", "", True),
        ("errors", "# TYPE errors counter", True),
        ("errors", "errors_seen 1\nerrors_total 1", True),
        ('errors{kind="a"}', 'errors{kind="b"} 1', True),
        ("errors", "errors 0", False),
        ("errors", "errors NaN", False),
        ("errors", 'errors{kind="a"} 1\nerrors{kind="b"} 1', False),
        ("errors", '  errors {kind="} \\" {",} 1 1700000000\r', False),
        ('errors{kind=""}', "errors 1", False),
        ("errors", '{"errors"} 1', False),
        ("errors", '{kind="a","errors"} 1', False),
        ("errors", 'errors{"the.kind"="a"} 1', False),
        ('{"p2p.errors"}', '{"p2p.errors",kind="a"} 1', False),
        ('{"p2p.errors", "the.kind"="a"}', 'p2p_errors{the_kind="a"} 1', False),
        ("p2p_errors", '{"p2p.errors"} 1', False),
        ('{__name__="errors"}', "errors 1", False),
        ('{"p2p.errors"}', '{"p2p.sent"} 1', True),
        ("delay", "# TYPE delay histogram\ndelay_count 2", False),
        ("errors", 'errors{kind="a', None),
        ("errors", "errors{kind=a} 1", None),
    ],
)
def test_a_metric_is_absent_only_if_no_series_matches(selector, lines, expected):
    assert fact(f"absent({selector})", f"{OTHERS}{lines}\n") is expected


@pytest.mark.parametrize(
    "response", ["", "OK", "<html>\n  not found\n</html>", '{"error": "starting"}', "{}"]
)
def test_a_response_without_metrics_shows_no_absence(response):
    assert fact("absent(errors)", response) is None


def test_a_quoted_name_has_a_value_too():
    assert fact('{"p2p.bytes", dir="out"}', '{"p2p.bytes",dir="in"} 1\n{"p2p.bytes",dir="out"} 2\n') == 2


@pytest.mark.parametrize(
    "selector", ["absent()", "absent(a.b)", 'absent({a="b"})', 'a{"b"}', 'absent(a{b=~"c"})']
)
def test_invalid_selectors(selector):
    with pytest.raises(InvalidSelector):
        parse_selector(selector)
