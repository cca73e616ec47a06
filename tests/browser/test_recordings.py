"""Everyday jobs in the reports of real campaigns, whose journals are judged again.

``recordings.tar.xz`` has the folders of these, without the nodes' data:

- ``etcd-gate``: ``--only mixed-crash``. In both versions, the start script finds a stale lock after a kill.
- ``etcd-search``: a search that finds the same defect.
- ``cometbft-gate``: ``--only crash-f``. After the upgrade, v4 signs with a key that is not a validator's.
- ``devnet-gate``: ``--only crash-f``, with the bug ``halts-late``.
"""

import json
import re
import shlex
import tarfile
from pathlib import Path
from urllib.parse import urlparse

import pytest

from runner.api import html_reports, loading
from runner.campaigns.gate import state
from runner.campaigns.sweeps.run_discovery import find
from runner.campaigns.sweeps.summary import summarize
from runner.judge.judge import judge
from runner.records.journal import Reader
from runner.records.run_directory import RunDirectory
from runner.records.verdict_file import read_verdict
from tests.browser.conftest import texts
from tests.released import NEWEST

pytestmark = [pytest.mark.full, pytest.mark.long]

ETCD, PREVIOUS, COMETBFT = ("etcd-gate", 0), ("etcd-gate", 1), ("cometbft-gate", 0)
PIXELS = """
const [id, share, row] = arguments, canvas = document.getElementById(id);
const { data } = canvas.getContext("2d").getImageData(share * canvas.width, row * 16 + 8, 6, 1);
return Array.from({ length: 6 }, (_, i) => [...data.slice(4 * i, 4 * i + 4)]);
"""


@pytest.fixture(scope="module")
def recordings(tmp_path_factory):
    folder = tmp_path_factory.mktemp("recordings")
    with tarfile.open(Path(__file__).with_name("recordings.tar.xz")) as archive:
        archive.extractall(folder)
    for run in folder.glob("*/trials/*"):
        RunDirectory(run).write_verdict(judge(loading.stored_scenario(run), Reader(run / "journal.jsonl")))
    for gate in folder.glob("*-gate"):
        html_reports.write_gate(gate, state.load(gate).to_json())
    html_reports.write_summary(folder / "etcd-search", summarize(find([folder / "etcd-search"])))
    return folder


@pytest.fixture
def trial(recordings, visit):
    """Open a campaign's nth trial; return its page, its verdict and its folder."""

    def trial(campaign, number, fragment=""):
        run = sorted((recordings / campaign / "trials").iterdir())[number]
        return visit(f"{url(run)}#{fragment}"), read_verdict(run), run

    return trial


def url(folder):
    return (folder / "report.html").as_uri()


def link(page, selector):
    return page.find_element("css selector", selector).get_attribute("href")


def choose(page, control, label):
    page.find_element("xpath", f"//*[@id='{control}']//*[self::option or self::label][.='{label}']").click()


def click(page, selector, text):
    buttons = page.find_elements("css selector", selector)
    page.execute_script("arguments[0].click()", next(one for one in buttons if text in one.text))


def search(page, text):
    """Paste a text into the log search, and return the number of lines found."""
    box = page.find_element("id", "log-text")
    page.execute_script("arguments[0].value = ''; arguments[0].focus()", box)
    page.execute_cdp_cmd("Input.insertText", {"text": text})
    return shown_lines(page)


def shown_lines(page):
    return int(texts(page, "#log-count")[0].split()[0])


def numbers(text):
    return [float(one) for one in re.findall(r"(?<![\w.])-?\d+(?:\.\d+)?", text)]


def cursor(page):
    return numbers(texts(page, "#moment")[0])[0]


def row_of(verdict, name):
    return next(row for row in verdict["expectations"] if row["name"] == name)


def fields(page):
    return dict(zip(texts(page, "header > .about dt"), texts(page, "header > .about dd"), strict=True))


def bars(page, selector):
    """Return the start and the end of each bar, in seconds."""
    slider = page.find_element("id", "slider")
    start, end = (float(slider.get_attribute(f"data-{key}")) for key in ("from", "to"))
    shares = (numbers(one.get_attribute("style")) for one in page.find_elements("css selector", selector))
    return [
        tuple(start + (end - start) * share / 100 for share in (left, left + width)) for left, width in shares
    ]


def table(page, heading):
    """Return the cells of the table below a heading, by the first line of each row."""
    rows = page.find_elements("xpath", f"//h2[.='{heading}']/following-sibling::div[1]//tr[td]")
    cells = ([cell.text for cell in row.find_elements("css selector", "td")] for row in rows)
    return {name.partition("\n")[0]: rest for name, *rest in cells}


@pytest.mark.parametrize(
    ("campaign", "check"), [("devnet-gate", "quorum available"), ("cometbft-gate", "validators propose")]
)
def test_failing_nodes_are_those_of_the_cause_and_have_their_logs(trial, campaign, check):
    page, verdict, _ = trial(campaign, 0)
    row = next(
        one for one in verdict["expectations"] if check in one["name"] and one["verdict"] == "violated"
    )
    assert check in page.find_element("css selector", ".violation:not([hidden]) h2").text
    choose(page, "log-node", "Failing nodes")
    assert set(texts(page, "#log-lines .line > :nth-child(2)")) == set(row["causes"][0]["nodes"]) != set()


@pytest.mark.parametrize("which", [ETCD, PREVIOUS, COMETBFT, ("devnet-gate", 0), ("etcd-search", 0)])
def test_each_figure_on_a_page_is_that_of_the_verdict(trial, which):
    page, verdict, _ = trial(*which)
    assert numbers(texts(page, "h1 + .soft")[0]) == [
        verdict["node_count"], round(verdict["duration_s"]), verdict["seed"]
    ]  # fmt: skip

    expectations = table(page, "Expectations")
    assert list(expectations) == [row["name"] for row in verdict["expectations"]]
    for row in verdict["expectations"]:
        outcome, recovered, within, _ = expectations[row["name"]]
        assert outcome == row["verdict"]
        assert numbers(within) == [row["within_s"]] * (row["within_s"] is not None)
        if row["recovery_s"] is not None:
            low_s, high_s = row["recovery_range_s"]
            assert low_s - 0.1 <= numbers(recovered)[0] <= high_s + 0.1
            assert f"recovered after {recovered}" in texts(page, ".beside")

    for name, cells in table(page, "Workloads").items():
        load = verdict["workload"][name]
        assert cells[:4] == [str(load[key]) for key in ("sent", "acknowledged", "refused", "unknown")]

    intervals = [one for fault in verdict["faults"] for one in fault["intervals"]]
    starts = [start for start, _ in bars(page, ".bar.fault")]
    assert starts == pytest.approx([one["started_s"] for one in intervals], abs=0.01)

    # Each card has the name, the nodes, the values and the time of its item in the header.
    items = page.find_elements("css selector", "header li.failed")
    for number, item in enumerate(items):
        page.execute_script(f"document.querySelector('[data-violation=\"{number}\"]')?.click()")
        name = item.find_element("css selector", ".statement").text
        card = page.find_element("css selector", ".violation:not([hidden])")
        assert card.find_element("css selector", "h2").text.startswith(name)
        words = set(re.findall(r"[\w.]+", card.find_element("css selector", ".failing").text))
        assert words <= {*re.findall(r"[\w.]+", item.text), "at"}
        row = next(one for one in verdict["expectations"] if name.startswith(one["name"]))
        assert cursor(page) == pytest.approx(row["failed_s"], abs=verdict["sampled_s"] + 0.1)
    assert items


@pytest.mark.parametrize("which", [ETCD, COMETBFT])
def test_an_upgrade_is_shaded_until_the_new_version_runs_and_its_recovery_follows(trial, which):
    page, verdict, _ = trial(*which)
    upgrade = verdict["faults"][0]
    upgraded_s, shades = upgrade["intervals"][-1]["effective_s"], bars(page, ".failure .shade")
    assert shades[len(upgrade["intervals"]) - 1][1] == pytest.approx(upgraded_s, abs=0.01)
    assert all(upgraded_s < start for start, _ in shades[len(upgrade["intervals"]) :])
    recovery = row_of(verdict, "full recovery (upgrade)")
    click(page, ".name button", recovery["name"])
    expected_s = recovery.get("failed_s") or upgraded_s + recovery["recovery_s"]
    assert cursor(page) == pytest.approx(expected_s, abs=0.1)


@pytest.mark.parametrize("scheme", ["light", "dark"])
def test_the_time_after_the_last_sample_is_not_observed_and_looks_unlike_a_node_that_is_down(
    trial, browser, scheme
):
    media = {"features": [{"name": "prefers-color-scheme", "value": scheme}]}
    browser.execute_cdp_cmd("Emulation.setEmulatedMedia", media)
    try:
        page, verdict, _ = trial(*ETCD, "t=1000")
        assert texts(page, "#summary") == ["3 not observed · 1 on old · 2 on new"]
        assert texts(page, "#values li") == ["Not observed at this time"]
        assert "not observed" in texts(page, "#key li")
        for canvas in ("lanes", "chart"):
            assert {alpha > 0 for *_, alpha in page.execute_script(PIXELS, canvas, 0.985, 0)} == {True, False}

        crash = verdict["faults"][1]
        down_s = crash["intervals"][0]["started_s"] + 2
        page, _, _ = trial(*ETCD, f"t={down_s}&from={down_s}&to={down_s + 1}")
        down = page.execute_script(PIXELS, "lanes", 0.5, int(crash["targets"][0][1:]) - 1)
        ground = numbers(page.find_element("css selector", ".card").value_of_css_property("background-color"))
        assert down == [down[0]] * 6
        assert abs(down[0][1] - ground[1]) > 100
    finally:
        browser.execute_cdp_cmd("Emulation.setEmulatedMedia", {"features": []})


@pytest.mark.parametrize("which", [ETCD, ("etcd-search", 0)])
def test_each_log_line_of_the_verdict_is_found_when_it_is_pasted(trial, which):
    page, _, _ = trial(*which)
    quotes = [one.text for one in page.find_elements("xpath", "//dt[.='log']/following-sibling::dd[1]/div")]
    assert quotes
    for quote in quotes:
        node, text, times = re.fullmatch(r"(\w+): (.*?)(?: \(×(\d+)\))?", quote).groups()
        assert search(page, text) >= 1
        assert search(page, quote) == int(times or 1)
        assert set(texts(page, "#log-lines .line > :nth-child(2)")) == {node}


def test_the_search_ignores_spacing_and_cuts_and_finds_a_line_of_a_log_file(trial):
    page, _, run = trial(*ETCD)
    assert search(page, "lock file is left over; the member") == 1
    assert search(page, "n1: [warning] lock  file …  will not st…") == 1
    assert (
        search(page, "n1 n2 (new): exited unexpectedly at 2.1 s (exit code 2); its log ends: lock file") == 1
    )
    for wrapped in ("log ends: lock file", "ends: lock file", "code 2): lock file"):
        assert search(page, wrapped) == 1
    assert search(page, "will not … lock file, or any other") == 0
    raw = next(line for line in (run / "logs" / "n2.log").read_text().splitlines() if "error" in line)
    assert 0 < search(page, f"n2 (old): exited unexpectedly at 3.0 s (exit code 1): {raw[:160]}…") < 50
    page, _, run = trial(*COMETBFT)
    raw = next(line for line in (run / "logs" / "v1.log").read_text().splitlines() if "height=5 " in line)
    assert 0 < search(page, raw) < 50
    assert search(page, "v1: I committed state module=state height=5 …") == 1
    assert search(page, "v1: I committed state module=state height=5 … (×41)") == 41


def test_a_counted_quote_finds_its_kind_and_a_selected_line_keeps_its_place(trial):
    from selenium.webdriver.common.keys import Keys

    page, _, run = trial(*ETCD)
    lines = (run / "logs" / "n2.log").read_text().splitlines()
    times = sum("lost TCP streaming" in line and '"error":"EOF"' in line for line in lines)
    quote = "n2: warn lost TCP streaming … error=EOF … type=stream Message"
    assert 0 < search(page, quote) < times
    assert search(page, f"{quote} (×{times})") == times
    click(page, "#log-lines .time", "s")
    selected = texts(page, ".selected")
    page.find_element("id", "log-text").send_keys(Keys.CONTROL, "a", Keys.NULL, Keys.DELETE)
    assert shown_lines(page) > times
    assert texts(page, ".selected") == selected != []


def test_warnings_and_errors_include_a_level_in_brackets(trial):
    page, _, _ = trial(*ETCD)
    choose(page, "log-level", "Warnings and errors")
    assert search(page, "[warning]") == 1


def test_a_link_restores_the_whole_view(trial, visit):
    def view():
        controls = "return [...document.querySelectorAll('#log-filters > *')].map((e) => e.value)"
        shown = (
            "#moment, .ticks span, label:has(:checked), [aria-pressed=true], #key li, #logs .line, .selected"
        )
        return page.execute_script(controls), texts(page, shown), link(page, "#link")

    page, _, _ = trial(*COMETBFT)
    opened = view()
    page.find_elements("css selector", "[data-violation]")[-1].click()
    click(page, "[data-zoom]", "+")
    choose(page, "charts", "Node state")
    click(page, "#pick label", "Height")
    choose(page, "log-node", "v2")
    choose(page, "log-level", "New kinds")
    click(page, "#log-lines .time", "s")
    search(page, "module=")
    sent = view()
    assert sent != opened
    visit(link(page, "#link"))
    assert view() == sent
    page, _, _ = trial(*COMETBFT, "log-node=none&log-level=9&line=1e9&lanes=none&chart=none")
    assert view()[:2] == opened[:2]


def test_a_failure_that_is_not_new_links_a_trial_that_names_only_the_previous_program(recordings, visit):
    page = visit(url(recordings / "etcd-gate"))
    (regression,) = state.load(recordings / "etcd-gate").to_json()["regressions"]
    assert regression["failure"] == "same"
    target = link(page, "header li.note a")
    assert target == url(recordings / "etcd-gate" / "trials" / regression["run"])
    header = visit(target).find_element("css selector", "header").text
    assert header.startswith("Control:")
    assert "etcd-3.5.30" in header
    assert "3.6.18" not in header
    (run,) = recordings.glob("cometbft-gate/trials/*-previous")
    assert list(fields(visit(url(run)))) == ["version old"]


def test_a_gate_names_both_programs_its_network_and_its_date(recordings, visit):
    shown = fields(visit(url(recordings / "etcd-gate")))
    assert re.findall(r"etcd-\S+", shown.pop("previous (old)")) == ["etcd-3.5.30"]
    assert re.findall(r"etcd-\S+", shown.pop("candidate (new)")) == ["etcd-3.6.18"]
    assert shown["network"] == "etcd.yaml, 3 nodes"
    assert shown["started"].startswith("2027-01-08 16:48")


def test_a_launch_of_the_last_release_names_both_versions_and_has_no_relative_paths(visit, tmp_path):
    with tarfile.open(NEWEST / "campaigns.tar.xz") as archive:
        archive.extractall(tmp_path)
    (gate,) = tmp_path.glob("campaigns/gate/*")
    html_reports.write_gate(gate, state.load(gate).to_json(), tmp_path / "report.html")
    page = visit(url(tmp_path))
    assert texts(page, "header .word") == ["launch"]
    assert list(fields(page)) == ["previous (v1)", "candidate (v2)", "network", "started"]
    assert "../" not in texts(page, "main")[0]
    assert Path(urlparse(link(page, "#trials a")).path).is_file()


@pytest.mark.parametrize("campaign", ["etcd-gate", "cometbft-gate", "etcd-search"])
def test_a_campaign_links_every_trial_and_each_links_back(recordings, visit, campaign):
    page = visit(url(recordings / campaign))
    assert "../" not in texts(page, "main")[0]
    links = [one.get_attribute("href") for one in page.find_elements("css selector", "#trials a")]
    assert sorted(links) == sorted(map(url, (recordings / campaign / "trials").iterdir()))
    assert {link(visit(one), "nav a") for one in links} == {url(recordings / campaign)}


def test_a_search_gives_its_finding_and_the_command_that_repeats_it(recordings, visit):
    folder = recordings / "etcd-search"
    page, (finding,) = visit(url(folder)), json.loads((folder / "search.json").read_text())["findings"]
    (step,) = finding["timeline"]
    assert step["name"] in texts(page, ".finding .failed .statement")[0]
    assert shlex.split(texts(page, ".finding .command")[0]) == ["seatrial", "run", str(folder / "found.yaml")]
    assert link(page, ".finding a") == url(folder / "trials" / finding["trial"])


def test_a_mixed_network_shows_the_version_of_each_node(trial):
    page, verdict, _ = trial(*ETCD, "table=1")
    upgraded = verdict["faults"][0]["targets"]
    column = texts(page, "#nodes th").index("running version") + 1
    names, cells = (texts(page, f"#nodes td:nth-child({number})") for number in (1, column))
    versions = dict(zip(names, cells, strict=True))
    assert versions == {node: "new" if node in upgraded else "old" for node in ("n1", "n2", "n3")}
    assert texts(page, "#summary")[0].endswith("1 on old · 2 on new")
    page, _, _ = trial(*ETCD, "t=0")
    assert texts(page, "#summary")[0].endswith("3 on old")


def test_a_version_changes_when_its_process_starts(trial):
    _, _, run = trial(*ETCD)
    events = list(Reader(run / "journal.jsonl"))
    zero = next(one["zero"] for one in events if one["event"] == "steady")
    started_s = next(one["t"] for one in events if one.get("why") == "upgrade") - zero
    for offset_s, expected in ((-0.002, "3 on old"), (0.002, "2 on old · 1 on new")):
        assert texts(trial(*ETCD, f"t={started_s + offset_s}")[0], "#summary")[0].endswith(expected)


def test_a_chart_gives_the_last_value_of_a_node_that_is_down(trial):
    _, verdict, _ = trial("devnet-gate", 0)
    down_s = verdict["faults"][-1]["intervals"][0]["started_s"] + 2
    page, _, _ = trial("devnet-gate", 0, f"t={down_s}&chart=height")
    assert any(re.search(r"not reported \(last: \w+\)", one) for one in texts(page, "#values li"))


def test_the_tab_key_skips_the_log_and_the_arrow_keys_move_through_it(trial):
    from selenium.webdriver.common.keys import Keys

    page, _, _ = trial(*COMETBFT)
    page.find_element("id", "log-level").send_keys(Keys.TAB * 2)
    before = page.switch_to.active_element
    before.send_keys(Keys.ARROW_UP, Keys.ENTER)
    assert page.switch_to.active_element == page.find_element("css selector", "#log-lines .selected button")
    assert page.switch_to.active_element != before
    page.switch_to.active_element.send_keys(Keys.TAB)
    assert not page.execute_script("return document.activeElement.closest('#logs')")
