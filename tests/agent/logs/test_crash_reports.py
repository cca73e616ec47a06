"""Which log lines are crashes. ``crash_reports.jsonl`` has the shortened output of real programs."""

import base64
import json
from contextlib import closing
from pathlib import Path
from random import Random

import pytest

from faults.agent.logs.container_logs import DOCKER_PIECE
from faults.agent.logs.crash_line import dead_thread_line
from faults.agent.logs.line_matching import MAX_LINE
from runner.predicates.standard.panics import NoCrashOrPanic
from tests.builders.followed_logs import FollowedLog

pytestmark = pytest.mark.quick

RECORDED = list(map(json.loads, Path(__file__).with_name("crash_reports.jsonl").read_text().splitlines()))
STAMP = "2027-01-05T11:00:00.123456789Z"
RUST = "thread 'sync' panicked at src/sync.rs:7:1:"
JAVA = 'Exception in thread "sync" java.lang.IllegalStateException: bad block'


def docker(text):
    return json.dumps({"log": text, "stream": "stderr", "time": STAMP}, separators=(",", ":"))


FORMS = {
    "plain": lambda line: line,
    "docker": lambda line: docker(line + "\n"),
    "cri": lambda line: f"{STAMP} stderr F {line}",
    "journald": lambda line: f"Jan 05 11:00:00 host node[412]: {line}",
    "journald-iso": lambda line: f"2027-01-05T11:00:00+0000 host node[412]: {line}",
    "compose": lambda line: f"\x1b[36mnode-1  | \x1b[0m{line}",
    "timestamp": lambda line: f"{STAMP} {line}",
    "terminal": lambda line: f"\x1b[31m{line}\x1b[0m\r",
}


@pytest.fixture
def log(tmp_path):
    with closing(FollowedLog(tmp_path / "n1.log")) as followed:
        yield followed


def reports(log, *lines):
    """Append lines, and return the kinds of crash and of gap that they cause."""
    log.events.clear()
    log.write(log.now + 100, "".join(f"{line}\n" for line in lines))
    found = (one.get("cause") or one["pattern"] for one in log.events if one["event"] != "log_read")
    return {name.removeprefix("no_crash:") for name in found} - {"recovered"}


@pytest.mark.parametrize("form", FORMS)
def test_real_programs_crash_only_if_a_thread_died_or_the_level_is_fatal(log, form):
    found = {one["program"]: reports(log, *map(FORMS[form], one["lines"])) for one in RECORDED}
    assert found == {one["program"]: {one["report"]} - {""} for one in RECORDED}


@pytest.mark.parametrize(
    ("line", "kind"),
    [
        (f"imported block 5{RUST}", "panic"),
        (f'level=info msg="imported blo{JAVA}', "thread"),
        ("syncing 40%\rpanic: nil map", "panic"),
        (f"2027-01-05 11:00:00 ERROR app::hook: {RUST}", "panic"),
        (f"2027-01-05 11:00:00 ERROR app::hook: a task has failed, {RUST}", "panic"),
        (f"INFO   | jvm 1    | 2027/01/05 11:00:00 | {JAVA}", "thread"),
        (json.dumps({"level": "error", "message": JAVA}), "thread"),
        (f'level=error msg="{RUST}"', "panic"),
        ("Thread 'tokio-runtime-worker' panicked at 'bad block', src/sync.rs:7", "panic"),
        (f'{STAMP} ERROR hook: panicked at a.rs:1:1: bad block panic.file="a.rs" panic.line=1', "panic"),
        ("[2027-01-05T11:00:00,001][ERROR][o.e.b.Handler] [n1] uncaught exception in thread [x]", "thread"),
        ("ERROR [Stage:1] 2027-01-05 11:00:00,001 Daemon.java:5 - Exception in thread Thread[a,5]", "thread"),
        ("[01-05|11:00:00.001] FATAL <C Chain> handler.go:1 shutting down chain", "fatal"),
        ("[7] 2027/01/05 11:00:00.000001 [FTL] Error listening on port", "fatal"),
    ],
)
def test_a_report_counts_after_a_loggers_prefix_or_in_another_threads_line(log, line, kind):
    assert reports(log, line) == {kind}


@pytest.mark.parametrize("form", FORMS)
def test_quotes_settings_and_handled_errors_are_no_crashes(log, form):
    lines = [
        "2030-01-01 10:00:00 ERROR sandbox: panicked at runtime/src/lib.rs:12:1: cannot decode the payment",
        '{"level":"error","target":"sandbox","message":"panicked at runtime/src/lib.rs:12:1"}',
        f"WARN peer 10.0.0.3 said goodbye: {RUST}",
        f"WARN the client sent {JAVA}",
        f'WARN disconnected reason="{RUST}"',
        f"WARN disconnected reason=Some(`{RUST}`)",
        json.dumps({"level": "warn", "msg": "call failed", "error": JAVA}),
        json.dumps({"level": "warn", "msg": f"the peer reported {JAVA}"}),
        json.dumps({"level": "info", "msg": json.dumps({"level": "fatal"})}),
        json.dumps({"level": "info", "config": {"level": "panic"}}),
        'level=info msg="a peer logs at level=fatal"',
        "INFO starting with log_level=panic --log.level=fatal",
        "INFO [01-05|11:00:00.001] set the logger level=crit",
        "2027-01-05 11:00:00 [INFO] FATAL errors so far: 0",
        "INFO abort on panic: false",
        "  panic: false",
        "ERROR dial failed; fatal=false",
        "ERROR panic: nil map (recovered)",
        "2027-01-05 11:00:00.001 UTC [77] FATAL:  the database system is starting up",
        "Jan 05 11:00:00.001 CRIT Error during attestation routine, slot: 5",
        "INFO installed a handler for uncaughtException and unhandledRejection",
        "WARN Uncaught exception in scheduled task 'flush'",
        "\tat a.Handler.uncaughtException(Handler.java:1)",
    ]
    assert {line: found for line in lines if (found := reports(log, FORMS[form](line)))} == {}


@pytest.mark.parametrize("size", [1 << 20, MAX_LINE - 10, MAX_LINE + (1 << 18)])
def test_a_very_long_line_hides_no_report_and_is_no_gap(log, size):
    noise = base64.b64encode(Random(1).randbytes(size))[:size].decode()
    assert reports(log, noise) == set()
    assert reports(log, noise + JAVA) == {"thread"}
    assert reports(log, json.dumps({"level": "fatal", "block": noise})) == {"fatal"}


def test_a_report_is_found_across_a_runtimes_entries_and_after_nul_bytes(log):
    assert reports(log, docker("x" * (DOCKER_PIECE - 16) + RUST[:16]), docker(RUST[16:] + "\n")) == {"panic"}
    assert reports(log, f"{STAMP} stderr P {RUST[:16]}", f"{STAMP} stderr F {RUST[16:]}") == {"panic"}
    assert reports(log, "a\0\0b", RUST) == {"panic"}


@pytest.mark.parametrize("expression", ["HALTED(?! as planned)", "(?i)halted", "STUCK|HALTED", "HALTEDS?"])
def test_a_presets_fatal_line_counts_unless_it_is_allowed(tmp_path, expression):
    patterns = NoCrashOrPanic(fatal=(expression,), allowed=("drill",)).watched_patterns()
    with closing(FollowedLog(tmp_path / "n1.log", patterns)) as log:
        assert reports(log, "ERR HALTED") == {"fatal:0"}
        assert "fatal:0" not in reports(log, "ERR HALTED in a drill")


@pytest.mark.parametrize(
    ("line", "has_died"),
    [(RUST, True), (JAVA, True), ("ERROR sandbox: panicked at a.rs:1", False), ("level=fatal msg=x", False)],
)
def test_a_stop_reports_only_dead_threads(tmp_path, line, has_died):
    (tmp_path / "log").write_text(f"{line}\nINFO stopped\n")
    assert dead_thread_line(str(tmp_path / "log"), 0) == line * has_died
