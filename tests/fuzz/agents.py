"""Fuzzing a real agent: it must survive, and reply exactly once to every parseable request."""

from __future__ import annotations

import collections
import json
import os
import random
import select
import subprocess
import sys
import time
from pathlib import Path

from tests.fuzz import documents
from tests.fuzz.targets import Broken

AGENT = Path(__file__).resolve().parents[2] / "faults" / "agent" / "__main__.py"
AT_ONCE = 20
TIMEOUT_S = 60.0
MOST_MEMORY = 600 << 20


def hostile_requests(seed: int, count: int) -> collections.Counter[str]:
    """Send this many lines, and count the replies by kind. Raises Broken."""
    with subprocess.Popen(
        [sys.executable, "-I", "-S", str(AGENT)],
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
        cwd="/",
    ) as agent:
        try:
            return _converse(agent, seed, count)
        finally:
            assert agent.stdin
            agent.stdin.close()
            agent.wait(15)


def _converse(agent: subprocess.Popen[bytes], seed: int, count: int) -> collections.Counter[str]:
    talk = _Talk(agent)
    talk.ask({"id": 1, "do": "create", "nodes": [{"name": n, "run": ["sleep", "600"]} for n in ("n1", "n2")]})
    found: collections.Counter[str] = collections.Counter()
    for start in range(2, count + 2, AT_ONCE):
        lines = {
            n: documents.request(random.Random(f"{seed}/agent/{n}"), n)
            for n in range(start, min(start + AT_ONCE, count + 2))
        }
        for number, line in lines.items():
            talk.send(line)
            kind = talk.reply(number) if _is_request(line, number) else "no request"
            if kind is None:
                raise Broken(f"no reply to number {number} of seed {seed}: {line[:1000]!r}")
            found[kind] += 1
        hello = talk.ask({"id": 10**6 + start, "do": "hello"})
        memory = _memory(int(hello["pid"]), agent.pid)
        if memory > MOST_MEMORY:
            raise Broken(f"the agent holds {memory >> 20} MiB after {start} requests of seed {seed}")
    return found


def _is_request(line: bytes, number: int) -> bool:
    try:
        message = json.loads(line)
    except ValueError, RecursionError:
        return False
    return (
        isinstance(message, dict)
        and message.get("id") == number
        and "do" in message
        and message["do"] != "ack"
    )


class _Talk:
    def __init__(self, agent: subprocess.Popen[bytes]) -> None:
        assert agent.stdin
        assert agent.stdout
        self._agent, self._in, self._out = agent, agent.stdin, agent.stdout.fileno()
        self._rest = b""
        self._replies: dict[object, dict[str, object]] = {}

    def send(self, line: bytes) -> None:
        try:
            self._in.write(line + b"\n")
            self._in.flush()
        except OSError:
            raise Broken(f"the agent is gone: {self._complaints()}") from None

    def ask(self, message: dict[str, object]) -> dict[str, object]:
        self.send(json.dumps(message).encode())
        if self.reply(message["id"], keep=True) is None:
            raise Broken(f"the agent does not answer {message} any more")
        reply = self._replies.pop(message["id"])
        if not isinstance(reply.get("ok"), dict):
            raise Broken(f"{message}: {reply}")
        return reply["ok"]  # type: ignore[return-value]

    def reply(self, number: object, *, keep: bool = False) -> str | None:
        until = time.monotonic() + TIMEOUT_S
        while number not in self._replies:
            left = until - time.monotonic()
            if left <= 0 or not select.select([self._out], [], [], left)[0]:
                return None
            block = os.read(self._out, 1 << 18)
            if not block:
                raise Broken(f"the agent ended: {self._complaints()}")
            *lines, self._rest = (self._rest + block).split(b"\n")
            for line in lines:
                value = json.loads(line)
                if "event" not in value:
                    if value.get("id") in self._replies:
                        raise Broken(f"two replies to {value.get('id')}")
                    self._replies[value.get("id")] = value
        reply = self._replies[number] if keep else self._replies.pop(number)
        return str(reply.get("kind", "done"))

    def _complaints(self) -> str:
        assert self._agent.stderr
        self._agent.wait(10)
        return self._agent.stderr.read().decode(errors="replace")[-3000:]


def _memory(inside: int, outer: int) -> int:
    """Return the agent's resident bytes. The agent is identified by its PID in its own namespace (NSpid)."""
    for entry in Path("/proc").iterdir():
        if entry.name.isdecimal():
            try:
                status = (entry / "status").read_text()
            except OSError:
                continue
            if any(
                line.startswith("NSpid:")
                and line.split()[1:2] != line.split()[-1:]
                and line.split()[-1] == str(inside)
                for line in status.splitlines()
            ) and _under(int(entry.name), outer):
                return next(
                    int(line.split()[1]) * 1024 for line in status.splitlines() if line.startswith("VmRSS:")
                )
    return 0


def _under(pid: int, ancestor: int) -> bool:
    while pid > 1:
        if pid == ancestor:
            return True
        try:
            pid = int(Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[1])
        except OSError:
            return False
    return False
