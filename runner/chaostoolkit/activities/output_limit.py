"""Limits the output captured from process activities.

chaoslib would buffer all of it and could then spend hours detecting its character encoding.
"""

from __future__ import annotations

import os
import selectors
import subprocess
import time
from types import SimpleNamespace
from typing import Any

MAX_OUTPUT_MB = 10
_MB = 1 << 20
_CHUNK = 1 << 16


def install_limit() -> None:
    """Make chaoslib's process provider call this module's size-limited ``run`` as ``subprocess.run``."""
    from chaoslib.provider import process

    vars(process)["subprocess"] = SimpleNamespace(**{**vars(subprocess), "run": run})


def run(
    words: Any,
    *,
    timeout: float | None = None,
    capture_output: bool = True,
    check: bool = False,
    **options: Any,
) -> subprocess.CompletedProcess[bytes]:
    """Act like ``subprocess.run``, but raise ActivityFailed if output exceeds ``MAX_OUTPUT_MB``.

    Both streams are always captured and ``check`` is ignored, because chaoslib versions pass these options
    differently.
    """
    options |= {"stdout": subprocess.PIPE, "stderr": subprocess.PIPE}
    with subprocess.Popen(words, **options) as program:
        try:
            stdout, stderr = _collect(program, timeout)
            code = program.wait()
        except BaseException:
            program.kill()
            raise
    return subprocess.CompletedProcess(words, code, stdout, stderr)


def _collect(program: subprocess.Popen[bytes], timeout: float | None) -> tuple[bytes, bytes]:
    """Read a program's stdout and stderr until both close. Raises on a timeout or too much output."""
    from chaoslib.exceptions import ActivityFailed

    deadline = None if timeout is None else time.monotonic() + timeout
    outputs = {program.stdout: bytearray(), program.stderr: bytearray()}
    with selectors.DefaultSelector() as pipes:
        for pipe in outputs:
            assert pipe is not None
            pipes.register(pipe, selectors.EVENT_READ)
        while pipes.get_map():
            remaining_s = None if deadline is None else deadline - time.monotonic()
            if timeout is not None and remaining_s is not None and remaining_s <= 0:
                raise subprocess.TimeoutExpired(program.args, timeout)
            for key, _ in pipes.select(remaining_s):
                data = os.read(key.fd, _CHUNK)
                outputs[key.fileobj] += data  # type: ignore[index]
                if not data:
                    pipes.unregister(key.fileobj)
            if sum(map(len, outputs.values())) > MAX_OUTPUT_MB * _MB:
                raise ActivityFailed(f"the program printed more than {MAX_OUTPUT_MB} MB and was killed")
    return bytes(outputs[program.stdout]), bytes(outputs[program.stderr])
