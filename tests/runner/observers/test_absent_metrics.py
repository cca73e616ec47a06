"""``absent(…)`` and quoted names, read through the agent's line filter as in a run."""

import pytest

from faults.agent.queries.model import Entry
from runner.observers.prometheus import InvalidSelector, parse_selector, prometheus

OTHERS = "# HELP up Whether it runs.\n# TYPE up gauge\nup 1\n"


def fact(selector, response, **others):
    observer = prometheus("/metrics", 80, {"it": selector, **others})
    kept = Entry({"node": "n1", "port": 80, **observer.request}).filter_lines(response.encode())
    return observer.reading(kept.decode()).facts.get("it")


@pytest.mark.parametrize(
    ("selector", "lines", "expected"),
    [
        ("errors", "", True),
        ("errors", "# TYPE errors counter", True),
        ("errors", "errors_seen 1", True),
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


REJECTS = '# TYPE p2p_rejects_total counter\np2p_rejects_total{kind="block",code="40001"} 1\n'


@pytest.mark.parametrize(
    "selector",
    [
        "p2p_rejcts_total",
        "p2p_rejetcs_total",
        "p2p_rejects_totl",
        "p2p_reject",
        "pp_rejects_total",
        "p2p_rejects",
        "p2p_rejects_count",
        "P2P_Rejects_total",
        "rejects_total",
        "rejects_p2p_total",
        'p2p_rejects_total{kind="blocks"}',
        'p2p_rejects_total{kind="Block"}',
        'p2p_rejects_total{knd="block"}',
        'p2p_rejects_total{type="block",code="40001"}',
    ],
)
def test_metric_absence_is_unknown_if_the_selector_misspells_an_existing_series(selector):
    assert fact(f"absent({selector})", OTHERS + REJECTS) is None
    assert fact(f"absent({selector})", OTHERS) is True


def test_selector_with_an_extra_total_suffix_is_treated_as_a_misspelling():
    assert fact("absent(rejects_total)", "# TYPE rejects counter\nrejects 1\n") is None


@pytest.mark.parametrize(
    ("selector", "lines"),
    [
        ("p2p_accepts_total", ""),
        ("p2p_rejects_v2_total", ""),
        ('p2p_rejects_total{kind="vote"}', ""),
        ('p2p_rejects_total{code="40002"}', ""),
        ('p2p_rejects_total{error="timeout"}', ""),
        ('p2p_rejects_total{kind="blocks",code="500"}', ""),
        ('proofs{result="invalid"}', 'proofs{result="valid"} 4'),
        ('calls{method="SET"}', 'calls{method="GET"} 4'),
        ("p2p_reject_total", "# TYPE p2p_reject_total counter"),
        ("p2p_reject_total", "# TYPE p2p_reject counter"),
    ],
)
def test_absent_metric_is_not_treated_as_misspelled_if_its_name_is_distinct_or_declared(selector, lines):
    assert fact(f"absent({selector})", f"{REJECTS}{lines}\n") is True


@pytest.mark.parametrize(
    ("selector", "other", "expected"),
    [
        ("p2p_ejects_total", "p2p_rejects_total", True),
        ("p2p_ejects_total", "absent(p2p_rejects_total)", True),
        ('p2p_rejects_total{kind="clock"}', 'p2p_rejects_total{kind="block"}', True),
        ('p2p_rejects_total{kind="clock"}', 'p2p_rejects_total{code="40001"}', None),
        ("p2p_ejects_total", "up", None),
    ],
)
def test_absent_metric_is_not_treated_as_misspelled_if_another_fact_reads_the_similar_metric(
    selector, other, expected
):
    assert fact(f"absent({selector})", OTHERS + REJECTS, other=other) is expected


@pytest.mark.parametrize(
    "response", ["", "OK", "<html>\n  not found\n</html>", '{"error": "starting"}', "{}"]
)
def test_metric_absence_is_unknown_if_the_response_contains_no_metrics(response):
    assert fact("absent(errors)", response) is None


def test_series_with_a_quoted_metric_name_can_be_read():
    assert fact('{"p2p.bytes", dir="out"}', '{"p2p.bytes",dir="in"} 1\n{"p2p.bytes",dir="out"} 2\n') == 2


@pytest.mark.parametrize(
    "selector", ["absent()", "absent(a.b)", 'absent({a="b"})', 'a{"b"}', 'absent(a{b=~"c"})']
)
def test_invalid_selectors_are_rejected(selector):
    with pytest.raises(InvalidSelector):
        parse_selector(selector)
