"""Undo records of deployments, from which ``seatrial heal`` removes the networks of dead runners.

A record is written before anything is created. Its runner holds a lock on it, which ends with the process.
"""

from __future__ import annotations

import fcntl
import json
import os
from collections.abc import Iterator, Mapping
from datetime import UTC, datetime
from pathlib import Path
from typing import IO, Any

from runner.input_files import read_json
from runner.networks.agents.state_directories import HealResult
from runner.networks.base import NetworkError
from runner.networks.deploy.backend import backend_class

SUFFIX = ".deployment"


def folder() -> Path:
    """Return the folder of this user's records. It survives a reboot, as deployments do."""
    home = os.environ.get("XDG_STATE_HOME") or os.path.expanduser("~/.local/state")
    return Path(os.environ.get("SEATRIAL_STATE") or Path(home, "seatrial")).absolute()


class DeploymentRecord:
    """A stored and locked undo record. The constructor raises NetworkError.

    ``owner_folder`` is the run's or gate's folder, by which ``heal_all`` can select the record.
    """

    def __init__(
        self, name: str, kind: str, undo: Mapping[str, Any], *, run: str, owner_folder: Path | None = None
    ) -> None:
        since = datetime.now(UTC).isoformat(timespec="seconds")
        holder = {"run": run, "owner": f"process {os.getpid()}", "since": since}
        holder |= {"folder": str(owner_folder.resolve())} if owner_folder else {}
        self._content = {"kind": kind, "undo": undo, "holder": holder}
        self._path = folder() / f"{name}{SUFFIX}"
        # Write and lock a draft, then rename it, so that ``heal`` never sees a partial or unlocked record.
        temporary = self._path.with_suffix(".draft")
        try:
            folder().mkdir(mode=0o700, parents=True, exist_ok=True)
            self._file = os.fdopen(os.open(temporary, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600), "w")
            fcntl.flock(self._file, fcntl.LOCK_EX)
            json.dump(self._content, self._file)
            self._file.flush()
            os.fsync(self._file)
            temporary.rename(self._path)
        except OSError as error:
            remedy = "set SEATRIAL_STATE to a writable directory"
            raise NetworkError(f"cannot write {self._path}: {error.strerror}; {remedy}") from None

    def remove_deployment(self) -> list[str]:
        """Remove the deployment and its record. On failure, keep the record and return the error messages."""
        with self._file:  # closing the file releases the record's lock
            result = _remove(self._path, self._content)
            return [f"{leftover}; retry with 'seatrial heal'" for leftover in result.left]

    def release(self) -> None:
        """Leave the deployment running until ``seatrial heal`` removes it."""
        self._file.close()


def heal_all(within: Path | None = None) -> Iterator[tuple[str, HealResult]]:
    """Remove every deployment whose runner has exited; yield each deployment and the result.

    ``within`` is an absolute folder that limits this to the runs in it.
    """
    for path in sorted(folder().glob(f"*{SUFFIX}")):
        if within and not _belongs_to(path, within):
            continue
        try:
            with os.fdopen(os.open(path, os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK)) as file:
                result = _heal(path, file)
        except FileNotFoundError:
            continue  # its run has just ended
        except (OSError, ValueError, KeyError, TypeError) as error:
            result = HealResult(left=(f"the record {path} is unusable ({error})",))
        yield f"deployment {path.stem}", result


def _belongs_to(path: Path, within: Path) -> bool:
    """Return whether a record is from a run below the folder ``within``; False if it is unreadable."""
    try:
        return Path(read_json(path)["holder"]["folder"]).is_relative_to(within)
    except OSError, ValueError, KeyError, TypeError:
        return False


def _heal(path: Path, file: IO[str]) -> HealResult:
    """Remove a record's deployment, unless its runner is alive and still holds the record's lock."""
    status = os.fstat(file.fileno())
    # A record may hold a command, so it must be this user's, and not writable by group or others (0o022).
    if status.st_uid != os.geteuid() or status.st_mode & 0o022:
        raise ValueError("another user can write to it")
    content = json.load(file)
    try:
        fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        return HealResult(holder=content["holder"])
    return _remove(path, content)


def _remove(path: Path, content: Mapping[str, Any]) -> HealResult:
    """Remove a deployment and then its record. After a failure, the record stays for another attempt."""
    description = f"deployment {path.stem} of run {content['holder']['run']}"
    try:
        backend_class(content["kind"]).remove(path.stem, content["undo"])
        path.unlink(missing_ok=True)
    except (NetworkError, OSError) as error:
        return HealResult(left=(f"{description}: {error}",))
    return HealResult(undone=(description,))
