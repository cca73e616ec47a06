"""How the terminal, the summary and the HTML report show the two versions of a gate."""

import re
from dataclasses import replace
from functools import cache
from html import unescape

import pytest

from runner.api.html_reports import write_gate
from runner.records.comparison import Examined, Figure
from runner.reports.digest.comparisons import other_items, table_rows
from runner.reports.gate import markdown, render_text
from runner.reports.html import version_charts
from runner.reports.html.campaign import render_gate_report
from tests.builders.compared_trials import Release, Trial
from tests.runner.campaigns.gate.test_differences import BUSY, CPU, ERROR, GONE, LEAK, both, data_of
from tests.runner.reports.test_html_report import HOSTILE, Tags

pytestmark = pytest.mark.long

LEVEL = [Figure(name, "", (0, 0), (0, 0), 3) for name in ("memory_leak", "file_leak", "thread_leak")]
THREADS = Figure("threads", "", (1, 1), (2, 2), 10)


@cache
def charts(design, count=4):
    candidate = Release(cores=0.2, block_s=2.0, latency_ms=lambda t: 60.0, memory_mb=lambda age: 80.0)
    trial = Trial(design, candidate, count=count, rate=4.0)
    names = {"previous": "1.4.2", "candidate": HOSTILE}
    return version_charts.version_charts(*trial.inputs(), names)


def curves(plot, title):
    """Return the nodes of each version with their last value, read from the chart's own axis."""
    (chart,) = (one for one in plot["charts"] if one["title"] == title)
    low, high = chart["marks"][0], chart["marks"][-1]
    drawn = {"previous": {}, "candidate": {}}
    for line in chart["lines"]:
        height = low["top"] - float(line["path"].split()[-1])
        drawn[line["side"]][line["node"]] = height * float(high["text"]) / (low["top"] - high["top"])
    return drawn


@pytest.mark.parametrize(
    ("title", "previous", "candidate"),
    [("CPU", 5, 20), ("memory", 50, 80), ("block time", 1, 2), ("latency", 20, 60), ("traffic", 9, 9)],
)
def test_each_node_is_drawn_at_its_value_in_the_colour_of_its_version(title, previous, candidate):
    drawn = curves(charts("halves"), title)
    assert drawn["candidate"] == pytest.approx({"n1": candidate, "n3": candidate}, rel=0.1)
    assert [drawn["previous"][node] for node in ("n2", "n4")] == pytest.approx([previous] * 2, rel=0.1)


def test_a_line_changes_its_colour_at_the_upgrade_and_an_unknown_measure_has_no_chart():
    plot = charts("periods")
    drawn = curves(plot, "CPU")
    assert [drawn[side]["n2"] for side in drawn] == pytest.approx([5, 20], rel=0.1)
    assert len(plot["periods"]) == 2
    assert "disk writes" not in [chart["title"] for chart in plot["charts"]]


def test_a_large_network_is_drawn_with_nodes_of_both_versions(monkeypatch):
    monkeypatch.setattr(version_charts, "MAX_NODES", 1)
    plot = charts("halves", 3)
    drawn = curves(plot, "CPU")
    assert ([*drawn["candidate"]], "n2" in drawn["previous"]) == (["n1"], True)
    assert "2 of 3" in plot["note"]


def test_unchanged_figures_take_one_item_and_a_large_ratio_says_why_it_passed():
    data = data_of(both(replace(CPU, of=""), THREADS, *LEVEL))
    assert [item.text for item in other_items(data)] == [
        "CPU 1.0×, threads 2.0× but only +1 (floor: 10); ratios within ±0.1 unless given; no change in leaks"
    ]
    data = data_of(both(replace(LEAK, candidate=(0.5, 0.5)), *LEVEL[1:2]))
    assert [item.text for item in other_items(data)] == [
        "memory growth +0.5 MB/min; no change in growth of open files"
    ]


def test_the_table_has_both_values_and_the_change_of_every_comparison():
    data = data_of(both(BUSY, THREADS, replace(LEAK, previous=(1, 1)), GONE, Examined("log", problem="none")))
    assert table_rows(data) == [
        ("CPU of validators", "different", "10.5% of a core", "21% of a core", "2.0× (1.8–2.2)", ""),
        ("log", "not compared", "–", "–", "–", "none"),
        ("threads", "same", "1", "2", "2.0×", "only +1 (floor: 10)"),
        ("memory growth", "different", "1 MB/min", "7 MB/min", "+6 MB/min", ""),
        ("/block", "different", "–", "–", "–", GONE.text),
    ]


@pytest.mark.parametrize(("candidate", "change"), [(0.55, "+0.3 s"), (5.0, "at least 10.0×")])
def test_a_ratio_to_a_tiny_value_is_not_shown_as_exact(candidate, change):
    (row,) = table_rows(data_of(both(Figure("restart_time", "", (0.25,), (candidate,), 2))))
    assert row[4] == change


def test_the_report_names_both_versions_and_keeps_the_lines_of_its_waivers():
    data = data_of(both(BUSY, GONE))
    page = render_gate_report(data)
    assert "1.5.0 against 1.4.2" in re.search("<h1>(.*)</h1>", page)[1]
    assert (
        unescape(re.search("<pre>(.*?)</pre>", page, re.DOTALL)[1]).splitlines() == data["to_accept"]["lines"]
    )


def test_text_from_nodes_stays_text():
    text = f"{HOSTILE}\x1b[2J\n```\n| [link](x) </details>"
    found = replace(ERROR, of=text, text=text), replace(GONE, of=text, field=text), replace(BUSY, of=text)
    data = data_of(both(*found, Examined("log", text, problem=text), previous=text))
    page, summary = render_gate_report(data, charts={"halves-1": charts("halves")}), markdown(data)
    tags = [tag for tag, _ in Tags(page).found]
    assert ("img" in tags, tags.count("script") <= 1, "svg" in tags) == (False, True, True)
    for output in (page, summary, render_text(data, directory="X")):
        assert "alert(1)" in output
        assert not {"\x1b", "\u202e"} & {*output}
    outside = re.sub(r"(?ms)^(`{4,})text$.*?^\1$", "", summary)
    assert not re.search(r"<img|<script|[^\\]\[link", outside)
    assert outside.count("<details>") == outside.count("</details>")


def test_a_trial_whose_journal_is_gone_has_no_charts(tmp_path):
    (run := tmp_path / "trials" / "halves-1").mkdir(parents=True)
    (run / "verdict.json").write_text('{"comparison": {"previous": "1.4.2"}}')
    write_gate(tmp_path, data_of(both(CPU)))
    assert "<svg" not in (tmp_path / "report.html").read_text()
