"""The HTML report: verdict, time series and escaping."""

import base64
import gzip
import json
import re
import tarfile
from html import unescape
from html.parser import HTMLParser

import pytest

from runner.judge.judge import index_of, judge
from runner.reports.html import time_series
from runner.reports.html.campaign import render_gate_report
from runner.reports.html.run import render_run_report
from runner.reports.html.tracks import Track
from runner.scenario import load
from tests.builders.journals import Journal, World, chain, expect, names, scenario
from tests.builders.workload_events import Load
from tests.released.test_released import HERE, RUNS

pytestmark = pytest.mark.long

HOSTILE = "</script><script>alert(1)</script><img src=x onerror=alert(1)>\u202e"


@pytest.fixture(scope="module")
def stored():
    """A stored run's scenario, events and verdict, by its name."""
    with tarfile.open(HERE / RUNS[0][0] / "runs.tar.xz") as archive:

        def read(name, file):
            return archive.extractfile(f"runs/{name}/{file}").read().decode()

        def run(name):
            events = [json.loads(line) for line in read(name, "journal.jsonl").splitlines()]
            scenario = load(read(name, "scenario.yaml"), file=name).scenario
            return scenario, events, json.loads(read(name, "verdict.json"))

        yield run


def data_of(page):
    packed = re.search(r'id="recording">([^<]*)<', page)[1]
    return json.loads(gzip.decompress(base64.b64decode(packed)))


def value(data, key, node, at):
    """Decode a node's value at a sample, as the report's script does."""
    track = next(t for t in data["tracks"] if t["key"] == key)
    row = track["rows"][track["of"][data["names"].index(node)]]
    when = number = 0
    found = None
    for steps, change in zip(row[::2], row[1::2], strict=True):
        when += steps
        if when > at:
            break
        number += change or 0
        found = None if change is None else number / track["per"]
    return track["texts"][int(found)] if track["texts"] and found is not None else found


class Tags(HTMLParser):
    def __init__(self, page):
        super().__init__()
        self.found = []
        self.feed(page)

    def handle_starttag(self, tag, attrs):
        self.found.append((tag, dict(attrs)))


@pytest.mark.sampled(5)
@pytest.mark.parametrize("name", [name for release, name in RUNS if release == RUNS[0][0]])
def test_every_stored_run_renders_a_report_with_its_reasons_and_faults(stored, name):
    scenario, events, verdict = stored(name)
    page = render_run_report(scenario, events, verdict, f"runs/{name}")
    assert len(page) < 1_000_000
    text = unescape(page)
    assert all(reason in text for reason in verdict["reasons"])
    assert all(f["name"] in text for f in verdict["faults"])
    data = data_of(page)
    assert data["times"] == sorted(data["times"])
    assert len(data["names"]) == len(next(e for e in events if e["event"] == "run")["nodes"])


def test_time_series_match_the_facts_that_nodes_reported(stored):
    scenario, events, _ = stored("devnet-halves-forgets-peers")
    data = time_series.record(scenario, events, index_of(events)[0])
    facts = {}
    for event in events:
        if event["event"] == "sample":
            for node, entry in event["nodes"].items():
                facts.setdefault(node, {}).update(entry.get("facts") or {})
    last = len(data["times"]) - 1
    data = json.loads(json.dumps(data))
    assert {n: value(data, "height", n, last) for n in data["names"]} == {
        n: facts[n]["height"] for n in data["names"]
    }
    heads = {}
    for node in data["names"]:
        heads.setdefault(value(data, "chain", node, last), set()).add(node)
    assert sorted(map(len, heads.values())) == [4, 5], "they never found together again"
    split = next(e for e in events if e["event"] == "step")
    assert set(split["sides"]["a"]) in heads.values()


def test_downsampling_keeps_the_worst_state_of_each_node(stored, monkeypatch):
    scenario, events, _ = stored("devnet-rolling")
    whole = json.loads(json.dumps(time_series.record(scenario, events, index_of(events)[0])))
    monkeypatch.setattr(time_series, "MAX_BUCKETS", 12)
    few = json.loads(json.dumps(time_series.record(scenario, events, index_of(events)[0])))
    assert len(few["times"]) <= 12

    def worst(data):
        many = range(len(data["times"]))
        return {n: max(value(data, "state", n, at) for at in many) for n in data["names"]}

    assert worst(few) == worst(whole)


def test_encoding_a_time_series_for_the_report_preserves_its_values():
    track = Track("weight", "weight", "number")
    reported = {"a": [1, 1, None, 2.5, 2.5, 0], "b": [None, 7, 7, 7, None, None]}
    for at in range(6):
        for node, values in reported.items():
            track.record(at, node, values[at])
    data = {"names": ["a", "b"], "tracks": [track.encoded(["a", "b"])]}
    assert {n: [value(data, "weight", n, at) for at in range(6)] for n in reported} == reported


def test_untrusted_text_cannot_inject_html_or_scripts(stored):
    scenario, events, verdict = stored("first")
    verdict["reasons"] = [HOSTILE]
    verdict["scenario"]["name"] = HOSTILE
    verdict["faults"][0]["evidence"][0]["seen"] = HOSTILE
    verdict["expectations"][0]["reason"] = HOSTILE
    for event in events:
        for entry in event.get("nodes", {}).values() if event["event"] == "sample" else ():
            entry.setdefault("facts", {})["synced"] = HOSTILE
    page = render_run_report(scenario, events, verdict, f"runs/{HOSTILE}")
    tags = Tags(page).found
    assert sum(tag == "script" for tag, _ in tags) == 2, "the data and our own"
    assert not any(tag == "img" or name.startswith("on") for tag, attrs in tags for name in attrs)
    assert "\u202e" not in page
    assert "default-src 'none'" in page


def test_parameters_and_fault_settings_are_shown():
    given = load("""seatrial: 2
parameters: {loss: 30%, tag: 1.10, note: "<img src=x> password=hunter2"}
network: {driver: local, nodes: {count: 2, run: [node], env: {TAG: $tag, NOTE: $note}}}
timeline:
  - {at: 1s, for: 4s, link: {loss: $loss, delay: 50ms}, name: lossy}
  - {at: 9s, for: 2s, clock: {offset: -5s..+5s}, name: skew}
""").scenario
    journal = Journal(World(names(2)), until=30.0).step("lossy", "link", 6, 10, claims=("shaped",))
    events = journal.step("skew", "clock", 14, 16, targets=["n1"], claims=()).events()
    next(e for e in events if e.get("step") == "skew")["draws"] = {"offset": {"n1": 3.25}}
    page = render_run_report(given, events, judge(given, events).to_json(), "runs/x")
    for text in ("loss=30%", "tag=1.10", "loss: 30%", "delay: 50ms", "for 4s", "offset +3.25s"):
        assert text in page
    assert "<img" not in page
    assert "hunter2" not in page


@pytest.mark.parametrize("window", [{"phase": "always"}, {"phase": "after", "of": "split", "within": "10s"}])
def test_each_failed_condition_is_one_list_item(window):
    def facts(t, node):
        return chain(min(t, 20) if node == "n3" else t, "ab" if node == "n2" else "ef", since=10)

    journal = Journal(World(names(4), facts=facts), until=60.0).split(15, 25, [["n1", "n2"], ["n3", "n4"]])
    options = dict(window)
    given = scenario(expect(options.pop("phase"), {"no_conflict": "finalized"}, "lag <= 3", **options))
    page = render_run_report(given, journal.events(), judge(given, journal.events()).to_json(), "runs/x")
    listed = re.search(r'class="violation">.*?<ul class="reasons">(.*?)</ul>', page, re.S)[1]
    fork, lag = re.findall("<li>(.*?)</li>", listed)
    assert ("; n2 has" in fork, "lag" in fork, "lag" in lag) == (True, False, True)


def test_gate_report_links_to_its_trial_reports():
    trial = {
        "series": "halves", "number": 1, "undisturbed": False, "run": "20261124-101500-halves",
        "verdict": "violated", "reasons": ["after split: <b>n3</b> is behind"],
        "recoveries": {"after split": {"recovery_s": None, "within_s": 10}}, "took_s": 30.0, "seed": 7,
    }  # fmt: skip
    series = {
        "name": "halves", "held": 0, "violated": 1, "inconclusive": 0, "unwell": 0, "flaky": False,
        "holds": {"low": 0.0, "high": 0.8}, "recoveries": {},
    }  # fmt: skip
    gate = {"gate": "launch", "answer": "do not launch", "reasons": ["halves: 1 of 1 violated"]}
    page = render_gate_report({**gate, "series": [series], "trials": [trial]})
    links = [attrs["href"] for tag, attrs in Tags(page).found if tag == "a"]
    assert links == ["trials/20261124-101500-halves/report.html"]
    assert "do not launch" in page
    assert "&lt;b&gt;n3&lt;/b&gt; is behind" in page


@pytest.fixture
def loaded():
    """Render the report of a run with lost writes and timed-out requests."""

    def respond(node, due):
        if 15 <= due < 20:
            return "unknown", HOSTILE
        return ("refused", "status 400") if 20 <= due < 25 else ("ok", 40.0 if due > 25 else 4.0)

    journal = Journal(World(names(4)), until=40.0).split(15, 25, [["n1", "n2"], ["n3", "n4"]])
    stored = {"stored": lambda reader, node, number, due: reader != "n3" or number != 7}
    events = Load(names(4), until=38.0, answer=respond, **stored).write(journal).events()
    given = scenario(expect("always", "nothing_lost"))
    verdict = json.loads(judge(given, events).to_text())
    return render_run_report(given, events, verdict, "runs/x"), verdict


def test_report_shows_workload_statistics(loaded):
    page, verdict = loaded
    text = unescape(page)
    assert verdict["workload"]["payments"]["lost"] == 4
    for message in (
        "1150",
        "250",
        "st3fa9c1s0000n000000007, acknowledged by n1",
        "before: 3.9 ms",
        "250 × status 400",
        "unknown: neither acknowledged nor refused",
    ):
        assert message in text, message
    assert not any(tag == "img" for tag, _ in Tags(page).found)


def test_workload_responses_are_plotted_on_the_same_time_axis_as_faults(loaded):
    paths = dict(re.findall(r'<path class="(\w+)" d="([^"]*)"', loaded[0]))
    ends = {kind: [int(x) for x in re.findall(r"M(\d+) ", path)] for kind, path in paths.items()}
    bar = re.search(r'class="bar fault" style="left:([\d.]+)%;width:([\d.]+)%', loaded[0])
    left, middle = 3 * float(bar[1]), 3 * (float(bar[1]) + float(bar[2]) / 2)
    assert (ends["unknown"][0], ends["unknown"][-1]) == pytest.approx((left, middle), abs=2)
    assert ends["refused"][0] == pytest.approx(middle, abs=2)
    assert len(ends["half"]) == 2, "the line has a gap where no request got a response"
