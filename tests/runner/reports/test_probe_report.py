"""The terminal output of ``seatrial probe``."""

from runner.engine.probe.exchange import Exchange
from runner.reports.probe_report import format_probe


def likewise(*facts_by_node):
    exchanges = [Exchange(f"n{n}", "observe", "GET /", facts=facts) for n, facts in enumerate(facts_by_node)]
    [line] = [
        line for line in format_probe(exchanges, lambda text, _: text).splitlines() if "likewise" in line
    ]
    return line


def test_facts_that_differ_between_nodes_are_named():
    line = likewise({"leader": True, "height": 1}, {"leader": False, "height": 1})
    assert "leader" in line
    assert "height" not in line


def test_nodes_with_identical_facts_are_listed_without_repeating_the_facts():
    assert likewise({"height": 1}, {"height": 1}) == "  likewise: n1"
