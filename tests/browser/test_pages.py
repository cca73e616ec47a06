"""The HTML report's interactive parts in a real browser: the selected time, colours and network graph."""

import json
import tarfile

import pytest

from runner.campaigns.sweeps.run_discovery import FoundRuns, RunRecord
from runner.campaigns.sweeps.summary import summarize
from runner.records.log_times import Growth, write_log_times
from runner.reports.html.campaign import render_runs_report
from runner.reports.html.run import render_run_report
from runner.scenario import load
from tests.browser.conftest import texts
from tests.released.test_released import HERE, RUNS
from tests.runner.campaigns.test_measurements import verdict as measured

pytestmark = pytest.mark.full

HOSTILE = "</script><img src=x onerror=\"document.title='taken'\">"


@pytest.fixture
def opened(visit, tmp_path):
    """The page of a stored run, open and drawn."""

    def opened(name, change=lambda events: None):
        with tarfile.open(HERE / RUNS[0][0] / "runs.tar.xz") as archive:
            scenario, journal, verdict = (
                archive.extractfile(f"runs/{name}/{file}").read().decode()
                for file in ("scenario.yaml", "journal.jsonl", "verdict.json")
            )
        events = [json.loads(line) for line in journal.splitlines()]
        change(events)
        page = render_run_report(
            load(scenario, file=name).scenario, events, json.loads(verdict), str(tmp_path)
        )
        (tmp_path / "report.html").write_text(page)
        return visit((tmp_path / "report.html").as_uri())

    return opened


def element_text(page, element_id):
    return page.find_element("id", element_id).text


def open_node_table(page):
    """Return the table's rows, which are added by an asynchronous ``toggle`` event."""
    from selenium.webdriver.support.wait import WebDriverWait

    page.find_element("css selector", "#all-nodes summary").click()
    return WebDriverWait(page, 60).until(lambda b: b.find_elements("css selector", "#nodes tr"))


def test_report_opens_at_the_violation_and_keys_move_the_time_slider(opened):
    from selenium.webdriver.common.keys import Keys

    page = opened("devnet-halves-forgets-peers")
    assert element_text(page, "moment") == "+20.0 s"
    assert "2 components · 2 chains" in element_text(page, "summary")
    slider = page.find_element("id", "slider")
    slider.send_keys(Keys.HOME)
    assert "all connected" in element_text(page, "summary")
    before = element_text(page, "moment")
    slider.send_keys(Keys.ARROW_RIGHT)
    assert element_text(page, "moment") != before


def test_clicking_a_row_selects_its_time_and_the_node_table_matches_the_summary(opened):
    page = opened("devnet-kill-f")
    page.find_element("css selector", ".name button").click()
    assert "down" in element_text(page, "summary")
    rows = open_node_table(page)
    assert len(rows) == 8
    down = [row.text for row in rows if " down" in row.text]
    assert f"{len(down)} down" in element_text(page, "summary")


def test_report_groups_nodes_by_participant_and_omits_helper_nodes_from_the_node_count(opened):
    def declare(events):
        for header in (event for event in events if event["event"] == "run"):
            for index, node in enumerate(header["nodes"]):
                node.update({"participant": str(index % 3 + 1)} if index < 6 else {"helper": True})

    page = opened("devnet-kill-f", declare)
    page.find_element("id", "slider").send_keys("\ue011")  # the Home key
    assert element_text(page, "summary") == "3 participants · 6 up · all connected"
    assert [row.text.split()[0] for row in open_node_table(page)[1:]] == list("112233–")


def test_every_colour_mode_renders_a_legend(opened):
    page = opened("devnet-upgrade")
    for choice in page.find_elements("css selector", "#pick label"):
        choice.click()
        assert page.find_elements("css selector", "#key li"), choice.text


def test_html_in_node_facts_is_displayed_as_text_and_never_executed(opened):
    def change(events):
        for event in events:
            for entry in event.get("nodes", {}).values() if event["event"] == "sample" else ():
                if "version" in entry.get("facts", {}):
                    entry["facts"]["version"] = HOSTILE

    page = opened("devnet-upgrade", change)
    for choice in page.find_elements("css selector", "#pick label"):
        choice.click()
    open_node_table(page)
    assert HOSTILE in page.find_element("id", "nodes").text
    assert page.title.startswith("upgrade")
    assert not page.find_elements("css selector", "img")


def test_log_view_highlights_errors_escapes_html_filters_by_text_and_follows_the_time_slider(
    opened, tmp_path
):
    def write_log(events):
        zero = next(e["t"] for e in events if e["event"] == "steady")
        (tmp_path / "logs").mkdir()
        with (tmp_path / "logs" / "n1.log").open("w") as log:
            growth = []
            for t, line in ((-1, "tick 1"), (12, f"ERROR {HOSTILE}"), (15, "tick 2")):
                print(line, file=log)
                growth.append(Growth(log.tell(), zero + t, zero + t))
        write_log_times(tmp_path / "logs", {"n1": growth})

    page, before_cursor = opened("devnet-halves-forgets-peers", write_log), ".line:has(+ .log-cursor) .text"
    assert texts(page, "#log-kinds .text") == [f"ERROR {HOSTILE}"]
    assert not page.find_elements("css selector", "img")
    assert texts(page, before_cursor) == ["tick 2"]
    page.find_element("css selector", "#log-kinds button").click()
    assert element_text(page, "moment") == "+12.0 s"
    assert texts(page, before_cursor) == [f"ERROR {HOSTILE}"]
    page.find_element("id", "log-text").send_keys("TICK")
    assert texts(page, "#logs .text") == ["tick 1", "tick 2"]


def test_dragging_zooms_and_a_link_restores_the_view(opened, visit):
    from selenium.webdriver import ActionChains

    page = opened("devnet-halves-forgets-peers")
    for choice in page.find_elements("css selector", "#charts label"):
        choice.click()
        assert texts(page, "#values .violated"), choice.text
    whole, chart = texts(page, ".failure .ticks span"), page.find_element("id", "chart")
    page.execute_script("arguments[0].scrollIntoView({block: 'center'})", chart)
    ActionChains(page).drag_and_drop_by_offset(chart, 80, 0).perform()
    zoomed = texts(page, ".failure .ticks span, #moment")
    assert float(whole[0]) < float(zoomed[1]) < float(zoomed[-1]) < float(whole[-1])
    visit(page.find_element("id", "link").get_attribute("href"))
    assert texts(page, ".failure .ticks span, #moment") == zoomed
    page.find_element("id", "reset").click()
    assert texts(page, ".failure .ticks span") == whole


@pytest.mark.parametrize("report", ["trial", "sweep"])
def test_a_report_has_no_horizontal_overflow_on_a_phone_screen(opened, browser, tmp_path, report):
    browser.execute_cdp_cmd(
        "Emulation.setDeviceMetricsOverride",
        {"width": 360, "height": 740, "deviceScaleFactor": 1, "mobile": False},
    )
    try:
        if report == "trial":
            opened("devnet-halves-forgets-peers")
        else:
            runs = [
                RunRecord(tmp_path / f"{loss}-{reach}", measured(reach=reach), {"loss": loss}, {}, {})
                for loss in ("0%", "50%")
                for reach in (0.1234, 1.5, None)
            ]
            (tmp_path / "sweep.html").write_text(render_runs_report(summarize(FoundRuns(runs)), tmp_path))
            browser.get((tmp_path / "sweep.html").as_uri())
            assert browser.find_element("css selector", "header + * img").size["width"] > 300
        overflowing = """return [document.documentElement, ...document.querySelectorAll(".wide")]
            .filter(e => e.checkVisibility() && e.scrollWidth > e.clientWidth)
            .map(e => e.innerText.slice(0, 60))"""
        assert browser.execute_script(overflowing) == []
    finally:
        browser.execute_cdp_cmd("Emulation.clearDeviceMetricsOverride", {})
