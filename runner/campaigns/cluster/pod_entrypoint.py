"""The entry point of the Job's container for ``--in-cluster``.

Without arguments, it runs the trial from the environment and keeps the result for collection. Clients run
subcommands through Kubernetes exec: ``receive`` (upload a trial that has files), ``scenario``, ``follow N``
(stream the journal after line N), ``take`` (download the result archive), ``leave`` (confirm the download)
and ``end`` (like Ctrl-C).

For a gate, ``serve`` keeps the pod alive while it gets ``stay`` keep-alives or runs a ``trial``, one at a
time.
"""

from __future__ import annotations

import base64
import contextlib
import gzip
import io
import json
import os
import select
import shutil
import signal
import subprocess
import sys
import tarfile
import tempfile
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from pathlib import Path

from faults.agent.kernel import syscalls
from runner.campaigns.trials.trial_progress import Position
from runner.engine.stop_signals import LEADER

TRIAL = "SEATRIAL_TRIAL"
"""The environment variable with the trial's scenario and options. Without it, ``receive`` provides them."""
HOME = Path(tempfile.gettempdir(), "seatrial-run")
RUNS, CODE, OUTPUT, DOWNLOADED, PID = (HOME / name for name in ("runs", "code", "said", "taken", "pid"))
RECEIVED = HOME.with_name("seatrial-trial")
KEPT_S = 3600
"""How long an uncollected result is kept."""
POLL_S = 0.2
KEEP_ALIVE = HOME.with_name("seatrial-wanted")
"""Touched whenever a gate needs this pod."""
HEARTBEAT_S = 2.0
"""Interval of a trial's position reports. They also keep its connection open, which would otherwise idle."""


def encode_trial(
    scenario: str, options: Sequence[str], files: bytes = b"", secrets: Mapping[str, str] | None = None
) -> str:
    """Encode a trial as gzipped JSON in base64. ``files`` is a tar archive, and ``secrets`` are variables."""
    trial = {
        "scenario": scenario,
        "options": list(options),
        "files": base64.b64encode(files).decode(),
        **({"secrets": secrets} if secrets else {}),
    }
    # A trial without files should fit into an environment variable. With files, speed matters more.
    compressed = gzip.compress(json.dumps(trial).encode(), compresslevel=1 if files else 9)
    return base64.b64encode(compressed).decode()


def _await_trial() -> Mapping[str, object]:
    """Return the trial from the environment, or wait up to ``KEPT_S`` for a client to upload it."""
    deadline = time.monotonic() + KEPT_S
    while TRIAL not in os.environ and not RECEIVED.exists() and time.monotonic() < deadline:
        time.sleep(POLL_S)
    return _decode_trial(os.environ.get(TRIAL) or RECEIVED.read_bytes())


def _receive() -> None:
    """Store the trial from the first line of stdin for the container's main process."""
    line = sys.stdin.buffer.readline()
    _extract_files(_decode_trial(line))
    _write_atomically(RECEIVED, line.decode())


def _extract_files(trial: Mapping[str, object], root: Path = Path("/")) -> None:
    """Write the trial's files to the paths that they have on the client, so all references stay valid."""
    if not trial.get("files"):
        return
    with tarfile.open(fileobj=io.BytesIO(base64.b64decode(str(trial["files"])))) as tar:
        for member in tar:
            path = root / member.name
            source = tar.extractfile(member)
            try:
                if source is None:  # a folder
                    path.mkdir(parents=True, exist_ok=True)
                    continue
                path.parent.mkdir(parents=True, exist_ok=True)
                content = source.read()
                is_up_to_date = path.is_file() and path.read_bytes() == content
                if not is_up_to_date:
                    path.unlink(missing_ok=True)
                    path.touch(member.mode & 0o777 | 0o600)  # the owner can always read and write it
                    path.write_bytes(content)
            except OSError as error:
                sys.exit(
                    f"cannot write {path} in the pod: {error.strerror}; "
                    "mount an emptyDir at the project's folder with --pod-template"
                )


def _decode_trial(text: str | bytes) -> Mapping[str, object]:
    trial: Mapping[str, object] = json.loads(gzip.decompress(base64.b64decode(text)))
    return trial


def _command(trial: Mapping[str, object]) -> list[str]:
    """Write the trial's scenario file, export its secrets, and return the command that runs it."""
    os.environ.update(trial.get("secrets", {}))  # type: ignore[call-overload]
    HOME.mkdir(parents=True, exist_ok=True)
    file = HOME / "scenario.yaml"
    file.write_text(str(trial["scenario"]), encoding="utf-8")
    options = [str(option) for option in trial["options"]]  # type: ignore[attr-defined]
    return [sys.executable, "-m", "runner.cli.main", "run", str(file), "--out", str(RUNS), *options]


def _run() -> int:
    """Run the trial, copying its output to the container log, and return its exit code.

    Return only when the result has been downloaded or has expired, because the pod ends with this process.
    """
    argv = _command(_await_trial())
    child = subprocess.Popen(argv, stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
    PID.write_text(str(child.pid))
    for signum in (signal.SIGINT, signal.SIGTERM):  # the Job is deleted: heal first
        signal.signal(signum, lambda signum, frame: child.send_signal(signal.SIGINT))
    assert child.stdout is not None
    with open(OUTPUT, "wb") as log:
        for line in child.stdout:
            log.write(line)
            sys.stdout.buffer.write(line)
            sys.stdout.buffer.flush()
    code = child.wait()
    _write_exit_code(code)
    _await_download()
    return code


def _await_download() -> None:
    """Wait until a client confirms its download of the result, SIGTERM arrives, or ``KEPT_S`` has passed."""
    signal.signal(signal.SIGTERM, lambda signum, frame: DOWNLOADED.touch())
    deadline = time.monotonic() + KEPT_S
    while not DOWNLOADED.exists() and time.monotonic() < deadline:
        time.sleep(POLL_S)


def _write_exit_code(code: int) -> None:
    """Write the exit code, which marks the trial as finished."""
    _write_atomically(CODE, str(code))


def _write_atomically(path: Path, text: str) -> None:
    temporary = path.with_suffix(".new")
    temporary.write_text(text)
    temporary.replace(path)


def _serve() -> None:
    """Keep the pod alive for a gate's trials, until it has been unused for ``KEPT_S`` seconds.

    On SIGTERM, interrupt a running trial and wait for it to heal.
    """
    signal.signal(signal.SIGTERM, lambda number, frame: sys.exit())
    KEEP_ALIVE.touch()
    last_keep_alive_ns = 0
    deadline = 0.0

    def is_in_use() -> bool:
        """Return whether a trial is running, or the gate has touched the keep-alive file again."""
        return _is_busy() or KEEP_ALIVE.stat().st_mtime_ns != last_keep_alive_ns

    try:
        while is_in_use() or time.monotonic() < deadline:
            if is_in_use():
                last_keep_alive_ns = KEEP_ALIVE.stat().st_mtime_ns
                deadline = time.monotonic() + KEPT_S
            time.sleep(POLL_S)
    finally:
        if _is_busy():
            _interrupt_trial()
        while _is_busy():
            time.sleep(POLL_S)


def _is_busy() -> bool:
    """Return whether a trial has started and not yet ended."""
    return PID.exists() and not CODE.exists()


def _run_from_stdin() -> None:
    """Run the trial from the first line of stdin, and write its result archive to stdout.

    Until then, each line on stdout is the trial's position: a JSON list of its phase and what it awaits.
    Further input, or EOF from a disconnected client, makes the trial heal and end.
    """
    while _is_busy():  # the previous trial lost its client and is still healing
        time.sleep(POLL_S)
    shutil.rmtree(HOME, ignore_errors=True)
    line, cancelled = _read_line()
    trial = _decode_trial(line)
    _extract_files(trial)
    argv = _command(trial)
    with open(OUTPUT, "wb") as log:
        # With this variable, the trial ends if this process exits.
        environment = {**os.environ, LEADER: str(os.getpid())}
        child = subprocess.Popen(argv, stdin=subprocess.DEVNULL, stdout=log, stderr=log, env=environment)
    PID.write_text(str(child.pid))
    if cancelled:  # further input arrived together with the first line
        child.send_signal(signal.SIGTERM)
    _supervise(child)
    _write_exit_code(child.wait())
    _write_archive()


def _supervise(child: subprocess.Popen[bytes]) -> None:
    """Wait for the trial's process to exit, and send it SIGTERM on any input or EOF on stdin."""
    stdin_fd, stdout_fd = 0, 1
    poll, pidfd = select.poll(), syscalls.pidfd_open(child.pid)
    poll.register(pidfd, select.POLLIN)
    poll.register(stdin_fd, select.POLLIN)
    position = Position()
    while True:
        ready = dict(poll.poll(HEARTBEAT_S * 1000))
        if pidfd in ready:  # the process has exited
            return
        if stdin_fd in ready:
            is_eof = not os.read(stdin_fd, 4096)
            if is_eof:
                poll.unregister(stdin_fd)
            child.send_signal(signal.SIGTERM)
            continue
        for journal in RUNS.glob("*/journal.jsonl"):
            position.advance(journal.parent)
        with contextlib.suppress(OSError):  # a disconnect also causes EOF on stdin
            os.write(stdout_fd, json.dumps([position.phase, position.awaited]).encode() + b"\n")


def _read_line() -> tuple[bytes, bool]:
    """Read a line from stdin without buffering; also return whether more input came with it."""
    data = bytearray()
    while chunk := os.read(0, 1 << 20):
        data += chunk
        if b"\n" in chunk:
            break
    line, _, rest = bytes(data).partition(b"\n")
    return line, bool(rest)


def _print_scenario() -> None:
    sys.stdout.write(str(_await_trial()["scenario"]))


def _follow(skip_lines: str = "0") -> None:
    """Stream the journal to stdout until the trial ends, omitting the first ``skip_lines`` lines."""
    # Wait for the journal to appear. The file ``CODE`` appears when the trial has ended.
    while not (journals := list(RUNS.glob("*/journal.jsonl"))) and not CODE.exists():
        time.sleep(POLL_S)
    for path in journals:
        for line_number, line in enumerate(_journal_lines(path), start=1):
            if line_number > int(skip_lines):
                sys.stdout.buffer.write(line)


def _journal_lines(path: Path) -> Iterator[bytes]:
    """Yield the complete lines of a growing journal until the trial ends. Flush stdout before each wait."""
    with open(path, "rb") as journal:
        line = b""
        has_ended = False
        while True:
            line += journal.readline()  # a line may be written in several parts
            if line.endswith(b"\n"):
                yield line
                line = b""
            elif has_ended:
                return
            else:
                sys.stdout.buffer.flush()
                has_ended = CODE.exists()  # if the trial has ended, read once more to drain the journal
                time.sleep(0 if has_ended else POLL_S)


def _write_archive() -> None:
    """Write the exit code, the output and the run folder to stdout as a gzipped tar archive."""
    with tarfile.open(fileobj=sys.stdout.buffer, mode="w|gz") as tar:
        for path in (CODE, OUTPUT, RUNS):
            if path.exists():
                tar.add(path, path.name)


def _interrupt_trial() -> None:
    """Send SIGINT to the trial, unless it has ended and written its exit code."""
    if not CODE.exists():
        os.kill(int(PID.read_text()), signal.SIGINT)


SUBCOMMANDS: Mapping[str, Callable[..., None]] = {
    "receive": _receive,
    "scenario": _print_scenario,
    "follow": _follow,
    "take": _write_archive,
    "leave": DOWNLOADED.touch,
    "end": _interrupt_trial,
    "serve": _serve,
    "stay": KEEP_ALIVE.touch,
    "trial": _run_from_stdin,
}

if __name__ == "__main__":
    if sys.argv[1:]:
        SUBCOMMANDS[sys.argv[1]](*sys.argv[2:])
    else:
        sys.exit(_run())
