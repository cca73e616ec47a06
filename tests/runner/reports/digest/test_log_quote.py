"""The leads of a failure: chosen by contrast, different from each other, and found in the page's logs.

``refusals.json.xz`` has the warnings and errors of real programs that a gate refused, each kind trimmed to a
few lines. Their ``telling`` lines are model-labelled.
"""

import json
import lzma
from pathlib import Path

import pytest

from runner.reports.digest.log_quote import log_quotes, passing_repeat
from runner.reports.digest.run import run_digest
from runner.reports.html.log_reading import NodeLogs
from runner.reports.html.merged_logs import Focus, merge_logs

NODES = ("n1", "n2", "n3")
FAULTS = [
    {"intervals": [{"started_s": 2.0, "ended_s": 4.0}]},
    {"intervals": [{"started_s": 10.0, "ended_s": 20.0}]},
]
FAILURE = {
    "name": "recovery",
    "phase": "after",
    "verdict": "violated",
    "failed_s": 30.0,
    "nodes": {"n2": {"verdict": "violated"}},
}
VERDICT = {"faults": FAULTS, "expectations": [FAILURE]}
REFUSALS = json.loads(lzma.decompress(Path(__file__).with_name("refusals.json.xz").read_bytes()))
WORKLOAD = {"t": 0.5, "event": "workload", "prefix": "st1a2b"}


def stored(folder, lines, *events, steady=True, names=NODES, end=40):
    """Store a run with these (time, node, text) in its logs. The steady state is at time 0."""
    (folder / "logs").mkdir(parents=True)
    times = {}
    for t, node, text in sorted(lines, key=lambda line: line[0]):
        with (folder / "logs" / f"{node}.log").open("a") as file:
            file.write(text + "\n")
            times.setdefault(node, []).append((file.tell(), t - 0.1, t + 0.1))
    (folder / "logs" / "times.json").write_text(json.dumps(times))
    header = {"t": 0, "event": "run", "schema": 0, "revision": 2, "nodes": [{"name": name} for name in names]}
    journal = [header, *[{"t": 0, "event": "steady", "zero": 0.0}] * steady, *events]
    journal.append({"t": end, "event": "end", "why": "violated", "over": end})
    (folder / "journal.jsonl").write_text("".join(json.dumps(event) + "\n" for event in journal))
    return folder


def load(t, **outcomes):
    return {"t": t, "event": "load", "nodes": {"n2": {"sent": 99, "causes": {}, **outcomes}}}


CAUSE = (21, "n2", "WARN the journal has a gap")
NOISE = "ERROR compaction skipped"
STOP = [
    {"t": 11, "event": "stopping", "node": "n2"},
    {"t": 12, "event": "stopped", "node": "n2", "forced": False},
    {"t": 12.01, "event": "started", "node": "n2", "logged": len(NOISE) + 1},
]


@pytest.mark.parametrize(
    ("lines", "events"),
    [
        pytest.param([(22, node, NOISE) for node in NODES], [], id="healthy nodes"),
        pytest.param([(1, "n1", NOISE), (29, "n2", NOISE)], [], id="before the faults"),
        pytest.param([(3, "n2", NOISE)], [], id="earlier fault"),
        pytest.param([(12.05, "n2", NOISE)], STOP, id="graceful stop"),
        pytest.param([(11.5, "n2", NOISE)], [{**one, "node": "n1"} for one in STOP], id="stop of a peer"),
        pytest.param([(41, "n2", NOISE)], [], id="teardown"),
        pytest.param([(29, "n2", "ERROR timed out waiting for tx")], [WORKLOAD], id="timeout"),
        pytest.param(
            [(t, "n2", f"ERROR gave up on st1a2bs{t}") for t in range(20, 30)],
            [WORKLOAD, load(30, unknown={"timeout": "0-9"})],
            id="one for each request",
        ),
        pytest.param([(29, "n2", "Usage:"), (29, "n2", "Exits on any invalid input.")], [], id="usage"),
        pytest.param([], [WORKLOAD, load(15, refused={"status 400: busy": "0-9"})], id="served again"),
        pytest.param([], [WORKLOAD, load(30, refused={"Connection refused": "0-9"})], id="client's reason"),
        pytest.param([], [WORKLOAD, load(30, refused={"refused": "0-9"})], id="closed port"),
    ],
)
def test_a_more_severe_line_without_contrast_is_no_lead(tmp_path, lines, events):
    others = [(23, "n1", f"INFO new {word}") for word in ("term", "peer", "vote")]
    folder = stored(tmp_path, [CAUSE, *others, *lines], *events)
    assert log_quotes(VERDICT, folder) == ["n2: WARN the journal has a gap"]


def test_an_orderly_stop_gives_no_lead_even_if_it_spans_the_failure(tmp_path):
    stop = [{**STOP[0], "t": 29}, {**STOP[1], "t": 31}]
    assert len(log_quotes(VERDICT, stored(tmp_path, [CAUSE, (29.5, "n2", NOISE)], *stop))) == 1


def test_a_line_of_the_previous_version_is_no_lead_unless_that_failed_too(tmp_path):
    lines = [CAUSE, (22, "n2", NOISE)]
    folder, _ = stored(tmp_path / "trials/new", lines), stored(tmp_path / "trials/old", lines[1:])

    def quotes(failed):
        gate = {"regressions": [{"scenario": "a", "run": "old", "previous": {"failed": failed}}]}
        return log_quotes(VERDICT, folder, passing_repeat(gate, {"series": "a"}, tmp_path))

    assert (len(quotes(0)), len(quotes(1))) == (1, 2)


def test_three_different_leads_come_earliest_first_and_are_in_the_page(tmp_path):
    lines = [CAUSE, (22, "n2", "WARN   bad disk " + "x " * 200), (23, "n2", "WARN weak hint")]
    lines += [(t, "n2", f"ERROR wrong root of block {t}") for t in (24, 25)]
    lines += [(26, "n2", "ERROR wrong root of block 3 again")]
    folder = stored(tmp_path, lines, WORKLOAD, load(29, refused={"status 400: nonce too low": "0-9"}))
    quotes = log_quotes(VERDICT, folder)
    assert [quote.split()[2] for quote in quotes] == ["bad", "wrong", "a"]
    assert quotes[2].endswith("nonce too low (×10)")
    logs = NodeLogs(folder / "logs")
    list(logs.observe(map(json.loads, (folder / "journal.jsonl").read_text().splitlines())))
    page = [
        " ".join(line[4].split())
        for line in merge_logs(logs, NODES, 0, Focus.at(30, VERDICT, ["n2"]))["lines"]
    ]
    for quote in quotes:
        assert any(quote[4:].partition(" (×")[0].removesuffix(" …") in line for line in page)


def test_a_weak_lead_does_not_precede_a_strong_one(tmp_path):
    lines = [(20, "n2", "INFO a peer was rejected"), (29, "n2", "ERROR wrong root")]
    assert log_quotes(VERDICT, stored(tmp_path, lines)) == ["n2: ERROR wrong root"]


def test_the_only_new_line_of_a_stuck_node_is_a_lead_at_any_level(tmp_path):
    folder = stored(tmp_path, [(1, "n2", "INFO block 1"), (20, "n2", "INFO entering initial sync")])
    assert log_quotes(VERDICT, folder) == ["n2: INFO entering initial sync"]


def test_a_run_without_a_steady_state_has_leads(tmp_path):
    folder = stored(tmp_path, [(1, "n1", "INFO started"), (2, "n2", "ERROR wrong genesis")], steady=False)
    assert log_quotes({"gaps": ["early_end"]}, folder) == ["n2: ERROR wrong genesis"]


def test_a_line_that_the_violation_quotes_is_not_repeated(tmp_path):
    crash = {"condition": "no_crash", "seen": [{"nodes": ["n2"], "text": "exited: panic: nil map in store"}]}
    verdict = {"faults": FAULTS, "expectations": [{**FAILURE, "causes": [crash]}]}
    assert log_quotes(verdict, stored(tmp_path, [(30, "n2", "panic: nil map in store")])) == []


@pytest.mark.parametrize("name", REFUSALS)
def test_the_telling_line_of_a_real_refusal_is_a_lead(tmp_path, name):
    case = REFUSALS[name]
    folder = stored(tmp_path, case["lines"], *case["events"], names=case["names"], end=99)
    assert any(case["telling"] in quote for quote in log_quotes(case["verdict"], folder))


def test_a_long_digest_keeps_every_lead():
    row = {**FAILURE, "reason": "stuck " * 300, "nodes": {}}
    digest = run_digest({"verdict": "violated", "expectations": [row]}, ["first", "second", "third"])
    assert digest.items[0].details[-1].lines == ["first", "second", "third"]
