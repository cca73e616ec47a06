"""Records of the SSH hosts that a run uses, kept on the runner's machine until those hosts are healed.

Discovery cannot replace them: a fault may remove its own node from a catalog, and inventories change.
"""

from __future__ import annotations

import os
import secrets
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

from pydantic import BaseModel, ValidationError

from faults.agent.undo import start_ticks
from runner.networks.agents import state_directories
from runner.networks.inventory.host import Host


class HostRecord(BaseModel, frozen=True):
    """The hosts of one run, each with the name of its agent's state directory. Paths are absolute."""

    run_directory: str
    network_file: str
    runner: tuple[int, int]
    """The PID and start time of the runner's process."""
    ssh_config: str | None
    hosts: list[tuple[Host, str]]

    def used(self, network_file: Path) -> bool:
        """Return whether the run's network is defined in this file."""
        return self.network_file == str(network_file.resolve())

    def save(self) -> Path:
        """Write the record to a new file, and return its path. Raises OSError."""
        _folder().mkdir(mode=0o700, parents=True, exist_ok=True)
        path = _folder() / f"hosts-{secrets.token_hex(8)}.json"
        path.write_text(self.model_dump_json(exclude_defaults=True))
        return path


def this_process() -> tuple[int, int]:
    """Return the value for ``HostRecord.runner``."""
    return os.getpid(), start_ticks(os.getpid())


def abandoned_records(runs: Path, network_file: Path | None) -> Iterator[tuple[Path, HostRecord]]:
    """Yield the records of dead runners that used ``network_file`` or a run directory below ``runs``."""
    for path in sorted(_folder().glob("hosts-*.json")):
        with suppress(OSError, ValidationError):  # an incomplete record means that no fault was injected
            record = HostRecord.model_validate_json(path.read_bytes())
            same_file = network_file is not None and record.used(network_file)
            is_selected = same_file or Path(record.run_directory).is_relative_to(runs.resolve())
            pid, started = record.runner  # the runner's process ID and start time
            # Another start time means that the PID was reused. A zombie has no ``exe``.
            is_dead = start_ticks(pid) != started or not Path(f"/proc/{pid}/exe").exists()
            # Only the current user's own records are trusted.
            if is_selected and is_dead and path.stat().st_uid == os.geteuid():
                yield path, record


def _folder() -> Path:
    """Return the folder of the records: the first state root, or else one in the user's home."""
    roots = state_directories.roots()
    return roots[0] if roots else Path(os.path.expanduser("~/.local/state/seatrial"))
