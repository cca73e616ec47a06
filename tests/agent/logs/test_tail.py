"""Log following on real files, with a clock that the test advances."""

import os
import random
import shutil
from datetime import UTC, datetime, timedelta

import pytest

from faults.agent.logs.line_matching import MAX_LINE
from faults.agent.logs.match_events import BURST
from faults.agent.logs.tail import Tail
from faults.agent.logs.text_search import search_log
from faults.agent.worker.event_loop import MonitorLoop

NOISE = b"all is well ...\n"


class Followed:
    """One log and its reader. The event loop never runs; each poll or read takes a second."""

    def __init__(self, path):
        self.path, self.now, self.events, self.loop = path, 100.0, [], MonitorLoop()
        self.tail = Tail(self.loop, self.events.append, lambda: self.now)
        path.touch()
        os.utime(path, (0, 0))
        self.follow(panic="panic")

    def follow(self, **patterns):
        self.tail.follow({"n1": str(self.path)}, patterns)

    def write(self, data):
        with self.path.open("ab") as file:
            file.write(data)

    def poll(self):
        self.now += 1
        self.tail.poll()

    def read(self, *limit_s):
        self.now += 1
        list(self.tail.read(*limit_s))
        return self.values("line", "text")

    def values(self, event, field):
        return [e.get(field) for e in self.events if e["event"] == event]

    def copytruncate(self, suffix=".1"):
        shutil.copy(self.path, f"{self.path}{suffix}")
        os.truncate(self.path, 0)


@pytest.fixture
def log(tmp_path):
    followed = Followed(tmp_path / "n1.log")
    yield followed
    followed.tail.close()
    followed.loop.close()


def test_kinds_of_line_are_counted_only_on_request(log):
    log.write(b"ERROR block 1 is bad\n")
    log.read()
    log.tail.follow({"n1": str(log.path)}, {}, kinds=True)
    log.write(b"ERROR block 2 is bad\nINFO all is well\nERROR block 3 is bad\n")
    log.read()
    (nodes,) = log.values("log_kinds", "nodes")
    assert (nodes["n1"]["lines"], [one["count"] for one in nodes["n1"]["kinds"]]) == (3, [2])


@pytest.mark.parametrize(
    ("pattern", "pieces"),
    [
        ("^ERR bad hash$", [b"\x1b[1;31mERR\x1b(B\x1b[m bad hash\r\n"]),
        ("ERR bad", [b"ERR\x1b[", b"0m bad\n"]),
        ("ERR bad", [b'{"log":"ERR\\u001b[0m bad\\n","stream":"stdout","time":""}\n']),
        (r"\x1b\[31mERR", [b"\x1b[31mERR\n"]),
        ("(?i)\\u00c9chec", [b"\xc3", b"\xa9chec\n"]),
        ("^begin.*end$", [b"begin", 1 << 20, b"end\n"]),
        (r"\Apanic(?!\s)", [b"a\npanic\nb\n"]),
        ("^panic$", [b"a\npanic\nb\n"]),
        (".*panic", [1 << 20, b"\npanic"]),
        ("panic", [MAX_LINE - 2, b"pan", b"ic", 100, b"\n"]),
    ],
)
def test_colour_codes_and_log_formatting_do_not_prevent_a_pattern_match(log, pattern, pieces):
    log.follow(p=pattern)
    for piece in pieces:
        log.write(b"x" * piece if isinstance(piece, int) else piece)
        log.poll()
    assert len(log.read()) == 1
    assert log.values("log_gap", "cause") == []


def test_a_ready_check_ignores_colour_codes(log):
    log.write(b"\x1b[32mINF\x1b[0m ready\n")
    with pytest.raises(StopIteration) as result:
        next(search_log(str(log.path), "INF ready", 0))
    assert result.value.value["found"]


def test_a_backtracking_pattern_reports_a_log_gap_while_other_patterns_still_match(log):
    log.follow(slow="(x+)+y", panic="panic")
    log.write(b"x" * 1000 + b" panic\n")
    log.read()
    assert (log.values("line", "pattern"), log.values("log_gap", "pattern")) == (["panic"], ["slow"])


def test_a_read_backlog_is_reported_and_its_lines_keep_the_time_they_were_written(log):
    log.write(NOISE * 50_000 + b"panic\n")
    log.poll()
    log.poll()
    assert log.read(0) == []
    assert log.read() == ["panic"]
    assert (log.values("line", "from"), log.values("line", "at")) == ([100], [101])
    assert log.values("log_read", "behind") == [{"n1": 3}, {}]
    assert log.values("log_read", "nodes")[-1] == {"n1": log.path.stat().st_size}


def test_existing_log_lines_of_a_new_container_use_the_timestamps_written_by_the_container_runtime(
    log, tmp_path
):
    stamp = (datetime.now(UTC) - timedelta(seconds=50)).isoformat()
    (tmp_path / "0.log").write_text(f"{stamp} stderr F panic\n")
    log.tail.follow({"n1": str(tmp_path / "0.log")}, {"p": "panic"}, existing="undated")
    log.read()
    assert log.values("line", "from") == log.values("line", "at") < [52]


@pytest.mark.parametrize("polled", [False, True])
@pytest.mark.parametrize(("before", "regrown"), [(100, 0), (100, 500), (0, 0), (0, 5)])
def test_unread_lines_are_read_from_the_copy_after_copytruncate_rotation(log, before, regrown, polled):
    log.write(NOISE * before)
    log.read()
    log.write(b"panic 1\n")
    if polled:
        log.poll()
    log.copytruncate()
    log.write(NOISE * regrown)
    assert log.read() == ["panic 1"]
    log.write(b"panic 2\n")
    assert log.read() == ["panic 1", "panic 2"]
    assert log.values("log_gap", "cause") == ["copied"]


@pytest.mark.parametrize("regrown", [b"", b"another line\n" * 100], ids=["empty", "regrown"])
def test_truncation_without_a_rotated_copy_is_reported_as_a_log_gap(log, regrown):
    log.write(NOISE)
    log.read()
    log.path.write_bytes(regrown)
    log.read()
    assert (log.values("log_gap", "cause"), log.values("log_gap", "from")) == (["truncated"], [101])


def test_a_renamed_file_is_followed_until_the_node_reopens_its_log(log):
    with log.path.open("ab", buffering=0) as held:
        log.path.rename(log.path.with_name("archive"))
        log.path.touch()
        for _ in range(5):
            log.read()
        held.write(b"panic\n")
    assert log.read() == ["panic"]


@pytest.mark.sampled(7)
@pytest.mark.parametrize("glob", ["", "*"])
@pytest.mark.parametrize("seed", range(10))
def test_random_rotation_reports_every_line_once(log, seed, glob):
    rng = random.Random(seed)
    log.tail.follow({"n1": f"{log.path}{glob}"}, {str(i): f"^line {i}$" for i in range(60)})
    for i in range(60):
        log.write(b"line %d\n" % i + NOISE * rng.choice([0, 1, 200]))
        action = rng.choice(["rename", "copy", "poll", "read", "none"])
        if action == "rename":
            log.path.rename(f"{log.path}.{i}")
            log.path.touch()
        elif action == "copy":
            log.copytruncate(f".{i}")
        if action in ("copy", "poll"):
            log.poll()
        elif action == "read":
            log.read()
    assert sorted(log.read()) == sorted(f"line {i}" for i in range(60))
    assert "truncated" not in log.values("log_gap", "cause")


def test_a_flood_of_matching_lines_is_batched_without_hiding_other_patterns(log):
    log.follow(panic="panic", fatal="fatal")
    log.write(b"panic\n" * 100_000 + b"fatal\n")
    log.read()
    log.write(b"panic later\n")
    assert log.read() == ["panic"] * BURST + ["fatal", "panic", "panic later"]
    assert sum(count or 1 for count in log.values("line", "count")) == 100_002


def test_flood_of_log_lines_with_facts_keeps_only_the_first_lines_and_the_latest_value_of_each_fact(log):
    log.follow(facts={"match": r"h=(?P<height>\d+)|p=(?P<peers>\d+)", "facts": True})
    log.write(b"p=3\n" + b"".join(b"h=%d\n" % i for i in range(1000)))
    assert log.read() == ["p=3", *(f"h={i}" for i in range(499)), "h=999"]
    assert log.values("line", "skipped")[-2:] == [None, True]


def test_a_pipe_is_not_a_readable_log(log, tmp_path):
    os.mkfifo(tmp_path / "pipe")
    assert log.tail.follow({"n1": str(tmp_path / "pipe")}, {"p": "p"}) == ["n1"]
    log.read()
    assert log.values("log_read", "nodes") == [{}]
