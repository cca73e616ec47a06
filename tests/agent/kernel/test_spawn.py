"""Failures of ``spawn`` itself."""

import os

import pytest

from faults.agent.kernel.spawn import Stdio, spawn


def test_failed_fork_leaves_no_descriptor_open(monkeypatch):
    def fork():
        raise BlockingIOError

    pipes, pipe2 = [], os.pipe2
    monkeypatch.setattr(os, "fork", fork)
    monkeypatch.setattr(os, "pipe2", lambda flags: pipes.append(pipe2(flags)) or pipes[-1])
    closed, close = set(), os.close
    monkeypatch.setattr(os, "close", lambda fd: closed.add(fd) or close(fd))
    with pytest.raises(BlockingIOError):
        spawn(["true"], env={}, cwd=None, stdio=Stdio(), namespace=None, held=True)
    assert closed >= {*pipes[0], *pipes[1]}
