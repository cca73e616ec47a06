"""The level and the kind of a log line, and their bounded counts."""

import json
import time

import pytest

from faults.agent.logs.kind_counts import MAX_BYTES, MAX_KINDS, KindCounts
from faults.agent.logs.line_kinds import MAX_CHARS, kind_of
from faults.agent.logs.line_matching import Block, Interval
from runner.engine.observe.log_kinds import LogSlices
from runner.networks.agents.redaction import parse
from runner.redaction import IN_LOGS, REGISTRY
from runner.reports.html.log_text import ERROR, INFO, WARNING, level_of

T = "2027-01-05T22:17:01.123Z"
FORMATS = {
    "zap": ('{"level":"%s","ts":"T","caller":"a/b.go:12","msg":"MESSAGE","error":"EOF"}', "error warn info"),
    "zap console": ('T\t%s\tp2p.dial\ta/b.go:12\tMESSAGE\t{"peer": "x"}', "ERROR WARN INFO"),
    "pino": ('{"level":%s,"time":1799187421123,"pid":7,"msg":"MESSAGE"}', "50 40 30"),
    "tracing JSON": ('{"timestamp":"T","level":"%s","fields":{"message":"MESSAGE"}}', "ERROR WARN INFO"),
    "Python JSON": ('{"asctime": "T", "levelname": "%s", "message": "MESSAGE"}', "CRITICAL WARNING INFO"),
    "logfmt": ('time="T" level=%s msg="MESSAGE" err="level=error x"', "error warning info"),
    "log15": ('t=T lvl=%s msg="MESSAGE" peer=ab12', "eror warn info"),
    "geth": ('%-5s[01-05|22:17:01.123] MESSAGE           peer=ab12 err="i/o timeout"', "ERROR WARN INFO"),
    "CometBFT": ('%s[2027-01-05|22:17:01.123] MESSAGE       module=p2p err="EOF"', "E W I"),
    "zerolog": ("\x1b[90m10:17PM\x1b[0m \x1b[31m%s\x1b[0m MESSAGE \x1b[36merr=\x1b[0mEOF", "ERR WRN INF"),
    "glog": ("%s0105 22:17:01.123456    7 dial.go:12] MESSAGE: EOF", "E W I"),
    "capnslog": ("2027-01-05 22:17:01.123456 %s | rafthttp: MESSAGE", "E W I"),
    "btcd": ("2027-01-05 22:17:01.123 [%s] PEER: MESSAGE: EOF", "ERR WRN INF"),
    "NATS": ("[7] 2027/01/05 22:17:01.123456 [%s] MESSAGE", "ERR WRN INF"),
    "hclog": ('T [%s] agent.server: MESSAGE: error="EOF"', "ERROR WARN INFO"),
    "logrus": ("%s[0012] MESSAGE                  peer=ab12", "ERRO WARN INFO"),
    "Python": ("%s:chain.p2p:MESSAGE", "ERROR WARNING INFO"),
    "Python with dashes": ("2027-01-05 22:17:01,123 - node - %s - MESSAGE", "ERROR WARNING INFO"),
    "Python with a name": ("2027-01-05 22:17:01,123 node %s MESSAGE", "ERROR WARNING INFO"),
    "logback": ("22:17:01.123 [pool-1-thread-2] %-5s o.e.p2p.Dialer - MESSAGE", "ERROR WARN INFO"),
    "Spring": ("T %5s 7 --- [main] o.e.Dialer       : MESSAGE", "ERROR WARN INFO"),
    "Besu": ("2027-01-05 22:17:01.123+00:00 | main | %-5s | Dialer | MESSAGE", "ERROR WARN INFO"),
    "tracing": ("T %5s dial{id=7}: net::p2p: src/p2p.rs:12: MESSAGE peer=ab12", "ERROR WARN INFO"),
    "env_logger": ("[T %-5s net::p2p] MESSAGE", "ERROR WARN INFO"),
    "slog": ("Jan 05 22:17:01.123 %s MESSAGE          peer: ab12, service: p2p", "ERRO WARN INFO"),
    "avalanchego": ('[01-05|22:17:01.123] %s <P Chain> a/b.go:12 MESSAGE {"id": "x"}', "ERROR WARN INFO"),
    "RabbitMQ": ("2027-01-05 22:17:01.123456+00:00 [%s] <0.12.0> MESSAGE", "error warning info"),
    "hsd": ("[%s] (net) MESSAGE", "error warning info"),
    "hsd file": ("[%s:2027-01-05T22:17:01Z] (net) MESSAGE", "E W I"),
    "MongoDB": ('{"t":{"$date":"T"},"s":"%s",  "c":"NETWORK", "ctx":"conn1","msg":"MESSAGE"}', "E W I"),
    "plain": ("22:17:01 %s: MESSAGE", "error warning info"),
    "CRI": ("T stderr F %s[2027-01-05|22:17:01.123] MESSAGE", "E W I"),
}  # fmt: skip


def journaled(*lines, names=("n1",)):
    """Pass lines through the agent and the runner, and return their slice."""
    counts = KindCounts()
    for text in lines:
        counts.add("n1", Block(text.encode(), Interval(99.0, 99.5), set(), framed=" stderr " in text))
    return LogSlices(names).of("n1", parse(json.dumps(counts.report(100.0)).encode())["n1"], 10.0)


def kinds(*lines, **options):
    return [
        (one["level"], one["kind"], one["count"]) for one in journaled(*lines, **options).get("kinds", ())
    ]


@pytest.mark.parametrize("name", FORMATS)
def test_one_message_has_one_kind_in_every_format_and_only_its_level_counts(name):
    template, levels = FORMATS[name]
    template = template.replace('"T"', f'"{T}"').replace("=T ", f"={T} ").replace("[T ", f"[{T} ")
    template = T + template[1:] if template[0] == "T" else template
    lines = [(template % level).replace("MESSAGE", "Dial of 10.0.0.2:80 failed") for level in levels.split()]
    quoting = (template % levels.split()[2]).replace("MESSAGE", "ERROR: peer says [ERR] level=error")
    assert kinds(*lines, quoting) == [("error", "dial of # failed", 1), ("warning", "dial of # failed", 1)]
    assert "has_levels" not in journaled(lines[2])
    if name not in ("zerolog", "CRI"):  # the page's reader removes colours, and gets no container frames
        assert [min(level_of(line), ERROR) for line in (*lines, quoting)] == [ERROR, WARNING, INFO, INFO]


@pytest.mark.parametrize(
    "line",
    [
        "22:17:01 the peer sent an ERROR frame",
        "22:17:01 error count is 0",
        "22:17:01 height 5, last error: none",
        "\tERROR: this continues the line above",
        "height=5 error=none",
        'height=5 note="level=error"',
        '{"msg":"error","result":{"level":"error"}}',
        "ValueError: the end of a traceback",
    ],
)
def test_word_in_a_line_without_a_level_is_no_level(line):
    assert journaled(line) == {"from": 9.0, "to": 9.5, "lines": 1, "has_levels": False}


@pytest.mark.parametrize(
    ("kind", "messages"),
    [
        ("lost peer # after", ["lost peer n1 after 1.5 s", "Lost peer 8e9e05c52164694d after 30 ms."]),
        (
            "bad block # in the store",
            ["bad block deadbeef in the store", "bad block abcdef..fedcba in the store"],
        ),
        (
            "cannot open # for writing",
            ["cannot open /data/a/wal for writing", 'cannot open "x y" for writing'],
        ),
        ("votes of # are missing", ["votes of [a b] are missing", "votes of v1, v2, v3 are missing"]),
        ("stopping peer", ["Stopping Peer{MConn{a} out}", "stopping peer id=a reason=no response"]),
        ("cannot reach the peer", ["p2p: cannot reach the peer: timeout", "cannot reach the peer (refused)"]),
        ("no quorum", ["height=5 no quorum", "no quorum (height=6)"]),
    ],
)
def test_variable_parts_are_no_part_of_a_kind(kind, messages):
    assert set(map(kind_of, messages)) == {kind}


def test_names_of_nodes_are_masked_also_without_a_digit():
    lines = "ERROR alice is not voting", "ERROR bob is not voting"
    assert kinds(*lines, names=("alice", "bob")) == [("error", "is not voting", 2)]


@pytest.mark.parametrize("secrets", [REGISTRY, IN_LOGS])
def test_neither_kind_nor_example_has_a_part_of_a_secret(secrets):
    secrets.add("Correct Horse 42 Staple")
    part = json.dumps(journaled("ERROR login with Correct Horse 42 Staple failed")).lower()
    assert ("login with" in part, "horse" in part) == (True, False)


def test_long_line_has_a_short_printable_kind():
    line = json.dumps({"level": "error", "msg": "bad \x07 block " + "word " * 40, "dump": "x" * 10_000})
    ((_, kind, _),) = kinds(line)
    assert kind.startswith("bad block word")
    assert len(kind) <= MAX_CHARS


def test_flood_of_one_kind_hides_no_other():
    flood = "\n".join(f"ERROR [22:17:01] block {n} has the hash {n * 7919:x}" for n in range(5000))
    assert {kind for _, kind, _ in kinds(flood, "ERROR the disk is full")} == {
        "block # has the hash",
        "the disk is full",
    }


def test_too_many_kinds_or_bytes_make_a_slice_partial():
    words = ["".join(chr(ord("g") + int(digit)) for digit in f"{n:03}") for n in range(100)]
    varied = journaled(*(f"WARN user {word} is unknown" for word in words), "ERROR the disk is full")
    assert (varied["is_partial"], len(varied["kinds"])) == (True, MAX_KINDS + 1)
    block = "INFO all is well\n" * 4000
    flood = journaled(*[block] * (2 * MAX_BYTES // len(block)))
    assert flood["is_partial"]
    assert flood["lines"] < 1.1 * MAX_BYTES / len("INFO all is well\n")


@pytest.mark.parametrize("piece", ["a.", "[", "1", "a{", '"', "a=", " ", "a:", "#", "/a", "(", "a-", "'"])
def test_no_line_takes_long_to_parse(piece):
    began = time.process_time()
    journaled(
        f"ERROR {piece * 4000}!", f"{piece * 90} ERROR x", f"a={piece * 4000} err", f"{{{piece * 4000} err"
    )
    assert time.process_time() - began < 0.1
