"""FIFOs that connect the terminal to a command that ``seatrial exec`` runs in a node."""

from __future__ import annotations

import os
import shutil
import sys
import tempfile
import threading
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress
from pathlib import Path


@contextmanager
def create_fifos(run: str) -> Iterator[dict[str, Path]]:
    """Create temporary FIFOs for stdin, stdout and stderr in the run directory."""
    folder = Path(tempfile.mkdtemp(prefix="exec-", dir=os.path.realpath(run)))
    try:
        paths = {name: folder / name for name in ("stdin", "stdout", "stderr")}
        for path in paths.values():
            os.mkfifo(path, 0o600)
        yield paths
    finally:
        shutil.rmtree(folder, ignore_errors=True)


class FifoRelay:
    """The client's ends of the FIFOs, opened before the command starts so that neither side blocks."""

    def __init__(self, paths: Mapping[str, Path]) -> None:
        self._paths = paths
        # Opening a FIFO for both reading and writing never blocks, and lets the command open its end.
        self._stdin_placeholder_fd = os.open(paths["stdin"], os.O_RDWR)
        self._readers = {
            name: os.open(paths[name], os.O_RDONLY | os.O_NONBLOCK) for name in ("stdout", "stderr")
        }
        self._threads: list[threading.Thread] = []

    def relay(self) -> None:
        """Start copying data; the command must have opened its ends."""
        writer = os.open(self._paths["stdin"], os.O_WRONLY)
        os.close(self._stdin_placeholder_fd)
        for name, fd in self._readers.items():
            os.set_blocking(fd, True)
            output_fd = 1 if name == "stdout" else 2  # this process's own stdout or stderr
            thread = threading.Thread(target=_copy, args=(fd, output_fd), daemon=True)
            thread.start()
            self._threads.append(thread)
        source_fd = sys.stdin.fileno() if sys.stdin else -1
        threading.Thread(target=_feed, args=(source_fd, writer), daemon=True).start()

    def finish(self) -> None:
        """Drain the remaining output, without waiting for children that keep the FIFOs open."""
        for thread in self._threads:
            thread.join(1.0)


def _copy(fifo_fd: int, output_fd: int) -> None:
    """Copy a FIFO to an output descriptor until EOF, then close the FIFO."""
    with suppress(OSError):
        while data := os.read(fifo_fd, 1 << 16):
            os.write(output_fd, data)
    os.close(fifo_fd)


def _feed(input_fd: int, fifo_fd: int) -> None:
    """Copy input to the stdin FIFO, then close it to signal EOF. A negative descriptor means no input."""
    with suppress(OSError):
        while input_fd >= 0 and (data := os.read(input_fd, 1 << 16)):
            os.write(fifo_fd, data)
    os.close(fifo_fd)
