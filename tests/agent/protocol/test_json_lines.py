"""The line writer's limit on buffered output."""

from __future__ import annotations

import contextlib
import socket

import pytest

from faults.agent.event_loop import Loop
from faults.agent.protocol import json_lines


@pytest.mark.parametrize("line", [b"123456789", b"123456789\n"])
def test_trailing_newline_counts_towards_the_write_buffer_limit(
    monkeypatch: pytest.MonkeyPatch, line: bytes
) -> None:
    monkeypatch.setattr(json_lines, "_MAX_BUFFERED_BYTES", 100)
    breaks: list[bool] = []
    sender, stalled_reader = socket.socketpair()
    with sender, stalled_reader:
        writer = json_lines.LineWriter(Loop(), sender.fileno(), lambda: breaks.append(True))
        with contextlib.suppress(BlockingIOError):
            while True:
                sender.send(bytes(4096))
        for _ in range(10):
            writer.write(line)
        assert breaks == []
        writer.write(line)
        assert breaks == [True]
