"""Reading pod and container output from their runtimes' log files."""

from __future__ import annotations

import json
import os
from collections.abc import Iterator
from pathlib import Path

import pytest

from faults.agent.logs import container_logs
from faults.agent.logs.tail import UNENDED_S
from faults.agent.protocol.excerpt import excerpt
from tests.builders.monitor_lab import Lab, possible

lab_needed = pytest.mark.skipif(not possible(), reason="network namespaces cannot be created here")
AT = "2026-01-01T00:00:00.123456789"


@pytest.fixture
def lab() -> Iterator[Lab]:
    instance = Lab(1)
    yield instance
    instance.close()


def by_docker(text: str, stream: str = "stdout") -> str:
    return json.dumps({"log": text, "stream": stream, "time": f"{AT}Z"}, separators=(",", ":"))


@pytest.mark.parametrize(
    ("line", "entry"),
    [
        (f"{AT}Z stdout F panic: F ", ("stdout", "panic: F ", True)),
        (f"{AT}+01:00 stderr P half", ("stderr", "half", False)),
        (f"{AT}Z stdout F:new:tags text", ("stdout", "text", True)),
        (f"{AT}Z stdout F ", ("stdout", "", True)),
        (f"{AT}Z stdout is what I say", ("", f"{AT}Z stdout is what I say", True)),
        (by_docker('a "word" é\n'), ("stdout", 'a "word" é', True)),
        (
            by_docker("x" * container_logs.DOCKER_PIECE, "stderr"),
            ("stderr", "x" * container_logs.DOCKER_PIECE, False),
        ),
        (by_docker("the last words"), ("stdout", "the last words", True)),
        (by_docker("torn\n")[:-5], ("", by_docker("torn\n")[:-5], True)),
        ('{"log":"of a program","level":3}', ("", '{"log":"of a program","level":3}', True)),
        ("plain", ("", "plain", True)),
    ],
)
def test_runtime_log_line_is_parsed_into_stream_text_and_end_flag(
    line: str, entry: tuple[str, str, bool]
) -> None:
    parsed = container_logs.read(line.encode())
    assert (parsed.stream, parsed.text.decode(), parsed.ends) == entry


def matched_lines(monitor, count: int) -> list[tuple[str, str]]:
    return [(e["pattern"], e["text"]) for e in (monitor.event("line") for _ in range(count))]


@pytest.mark.lab
@lab_needed
def test_patterns_match_reassembled_lines_without_runtime_metadata(lab, monitor, tmp_path):
    log = tmp_path / "0.log"
    long = "x" * (container_logs.DOCKER_PIECE - 4)
    log.write_text(
        f"{AT}Z stdout F out\n"
        f"{AT}Z stdout P pa\n"
        f"{AT}Z stderr F err\n"
        f"{AT}Z stdout P ni\n"
        f"{AT}Z stdout F c: state\n"
        f"{by_docker(f'{long}fata')}\n{by_docker(f'l{chr(10)}')}\n"
        f"{AT}Z stderr P last wor\n"
    )
    patterns = {"panic": "^panic: state$", "any": "std|F |2026", "fatal": "xfatal$", "last": "^last wor"}
    monitor.ask("tail", files={"n0": str(log)}, patterns=patterns)
    assert matched_lines(monitor, 3) == [
        ("panic", "panic: state"),
        ("fatal", excerpt(long, 500)),
        ("last", "last wor"),  # as of a program that died
    ]
    with log.open("a") as file:
        file.write(f"{AT}Z stderr F ds\n{AT}Z stderr F last worries\n")
    assert matched_lines(monitor, 1) == [("last", "last worries")]
    assert not [e for e in monitor.listen(UNENDED_S + 0.5) if e["event"] == "line"]


@pytest.mark.root
@pytest.mark.lab
@lab_needed
def test_log_symlinks_are_resolved_relative_to_the_host_root(lab, monitor, tmp_path):
    """This models cri-dockerd, which uses absolute symlinks, on a host with its logs on another disk."""
    pod, kept = tmp_path / "disk/log/pods/net_v-0_uid/node", tmp_path / "var/lib/docker/containers/c"
    pod.mkdir(parents=True)
    kept.mkdir(parents=True)
    (tmp_path / "var/log").symlink_to("../disk/log")
    (kept / "c-json.log").write_text(by_docker("up\n") + "\n")
    (pod / "0.log").symlink_to("/var/lib/docker/containers/c/c-json.log")
    with inside(tmp_path) as root:
        files = {"n0": f"{root}/var/log/pods/net_v-0_uid/*/*.log"}
        assert monitor.ask("tail", files=files, patterns={"up": "^up$"}) == {"absent": []}
        assert matched_lines(monitor, 1) == [("up", "up")]
        (pod / "round.log").symlink_to("/disk/log/pods/net_v-0_uid/node/round.log")
        assert container_logs.resolve_symlinks(f"{root}/disk/log/pods/net_v-0_uid/node/round.log").endswith(
            "round.log"
        )
        assert container_logs.resolve_symlinks(f"{root}/../../var/log") == f"{root}/disk/log"


class inside:
    """Start a process with this folder as its root, and yield the path to that root from outside."""

    def __init__(self, folder: Path) -> None:
        self._ready, ready = os.pipe()
        ends, self._end = os.pipe()
        self._pid = os.fork()
        if not self._pid:
            os.close(self._end)
            os.chroot(folder)
            os.write(ready, b"1")
            os.read(ends, 1)
            os._exit(0)
        os.close(ready)
        os.close(ends)

    def __enter__(self) -> str:
        assert os.read(self._ready, 1)
        return f"/proc/{self._pid}/root"

    def __exit__(self, *_: object) -> None:
        os.close(self._ready)
        os.close(self._end)
        os.waitpid(self._pid, 0)


@pytest.mark.lab
@lab_needed
def test_log_excerpts_and_crash_messages_are_collected_even_if_no_log_pattern_is_configured(
    lab, monitor, tmp_path
):
    (log := tmp_path / "0.log").write_text(f"{AT}Z stdout F before the run\n")
    monitor.ask("tail", files={"n0": str(log)}, patterns={}, keep=3000, **{"from": "end"})
    with log.open("a") as file:
        file.write(f"{AT}Z stdout F up\n{AT}Z stderr F panic: state\n")
    entries = monitor.ask("logs", excerpts=True)["excerpts"]["n0"]
    assert [line for entry in entries for line in entry["text"]] == ["up", "panic: state"]
    assert monitor.ask("crash_line", node="n0", file=str(log)) == {"text": "panic: state"}
