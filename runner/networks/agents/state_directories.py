"""The state directories of agents on this machine, and healing from their undo records.

A daemon agent keeps one directory per network, containing the lock owner, a socket and the undo records. The
records are sufficient for healing even after all Seatrial processes have died.
"""

from __future__ import annotations

import hashlib
import json
import os
import re
import secrets
import shutil
import subprocess
import sys
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import closing
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from faults.agent.host.heal import was_used_within
from faults.agent.host.state_folder import FILES, FolderError, FolderLocked, StateFolder
from faults.agent.undo import read_open
from runner.networks.base import NetworkError

AGENT = Path(__file__).resolve().parents[3] / "faults" / "agent" / "__main__.py"
HEAL_WITHIN_S = 60.0
RECORDS = "undo.jsonl"
MAX_LISTED = 8
LAB = "lab-"
"""The name prefix of the ``local`` driver's state directories."""
_NAMES = re.compile(rf"[0-9a-f]{{16}}|{LAB}.+-[0-9a-f]{{6}}")
KINDS = {
    "table": "packet filter rules",
    "stopped": "a stopped process",
    "clock": "clock skew",
    "shape": "delay or loss on a link",
    "group": "cgroup limits",
    "ballast": "a filled disk",
    "through": "disk I/O throttling",
    "down": "a node kept down",
}


@dataclass(frozen=True)
class HealResult:
    """The result of healing a state directory, as human-readable lines.

    ``holder`` (run, owner, pid, since) identifies a run that still holds the lock. ``former`` names the runs
    that left the records.
    """

    undone: tuple[str, ...] = ()
    left: tuple[str, ...] = ()
    holder: Mapping[str, Any] | None = None
    former: tuple[str, ...] = ()


def roots() -> list[Path]:
    """Return the parents of this user's state directories.

    ``SEATRIAL_STATE`` overrides the defaults: ``/run/seatrial`` (root only) and
    ``$XDG_RUNTIME_DIR/seatrial``.
    """
    if os.environ.get("SEATRIAL_STATE"):
        return [Path(os.environ["SEATRIAL_STATE"]).absolute()]
    paths = [Path("/run/seatrial")] if os.geteuid() == 0 else []
    if os.environ.get("XDG_RUNTIME_DIR"):
        paths.append(Path(os.environ["XDG_RUNTIME_DIR"]) / "seatrial")
    return paths


def folder_for(selectors: Iterable[tuple[str, str]]) -> Path:
    """Return the state directory for a network with these (method, value) node selectors.

    Runs with the same selectors share the directory. Raises NetworkError if this user has no state root.
    """
    if not roots():
        raise NetworkError(
            "no state directory for locks and undo records: run as root, or set "
            "SEATRIAL_STATE to a writable directory"
        )
    return roots()[0] / key_for(selectors)


def key_for(selectors: Iterable[tuple[str, str]]) -> str:
    """Return the state directory name for these selectors, on any host."""
    return hashlib.sha256(json.dumps(sorted(selectors)).encode()).hexdigest()[:16]


def lab_folder(run: str, directory: Path | None = None) -> Path | None:
    """Return a unique state directory path for an agent of the ``local`` driver.

    Return None if the user has no state root. Such a user also lacks the privileges for changes that outlive
    the agent. The run's ``directory`` determines the name, so that ``heal_within`` can find it.
    """
    key = hashlib.sha256(bytes(directory.resolve())).hexdigest()[:6] if directory else secrets.token_hex(3)
    return roots()[0] / f"{LAB}{run}-{key}" if roots() else None


def folders() -> list[Path]:
    """List this user's state directories, ignoring entries that Seatrial did not name."""
    paths = [
        path for root in roots() if root.is_dir() for path in root.iterdir() if _NAMES.fullmatch(path.name)
    ]
    return sorted(path for path in paths if path.is_dir() and not path.is_symlink())


def describe_record(record: Mapping[str, Any]) -> str:
    """Describe an undo record: the change, its node, and any reason that it was not undone."""
    kind = str(record.get("what"))  # the kind of change, such as ``table`` for packet filter rules
    text = KINDS.get(kind, kind)
    for key, template in (("node", " of {}"), ("pid", " (process {})"), ("path", " ({})"), ("why", ": {}")):
        if record.get(key) is not None:
            text += template.format(record[key])
    return text


def describe_owner(holder: Mapping[str, Any]) -> str:
    """Describe a run from the owner information that its agents recorded."""
    return (
        f"run {holder.get('run')} of {holder.get('owner') or 'an unknown user'} since {holder.get('since')}"
    )


def owners(records: Iterable[Mapping[str, Any]]) -> tuple[str, ...]:
    """Describe the distinct runs that wrote these undo records. A record's ``of`` identifies its run."""
    return tuple(dict.fromkeys(describe_owner(record["of"]) for record in records if record.get("of")))


def summarize_undone(records: Sequence[Mapping[str, Any]]) -> Iterator[str]:
    """Yield one line per earlier run, summarizing its changes that were undone."""
    for owner in (*owners(records), ""):  # the empty string stands for an unknown run
        owner_records = [record for record in records if _owner_of(record) == owner]
        if not owner_records:
            continue
        counts = Counter(map(describe_record, owner_records))
        summary = ", ".join(
            f"{text} ({count} times)" if count > 1 else text for text, count in counts.most_common(MAX_LISTED)
        )
        more = f" and {len(counts) - MAX_LISTED} more" if len(counts) > MAX_LISTED else ""
        run_text = f"{owner}, which is dead" if owner else "an earlier run"
        yield f"healed leftovers of {run_text}: {summary}{more}"


def _owner_of(record: Mapping[str, Any]) -> str:
    """Describe the run that wrote an undo record (its field ``of``); empty if the record names none."""
    return describe_owner(record["of"]) if record.get("of") else ""


def run_keeping_down(way: str, what: str) -> str:
    """Describe the run whose fault currently keeps a node down, or return an empty string if none does.

    ``way`` is how the node is found, and ``what`` is the value to find, such as a systemd unit's name. Only
    the undo records on this machine are searched.
    """
    for folder in folders():
        for record in read_open(str(folder)):  # the records that have not been undone
            change_kind, selector, run = record["what"], record.get("find"), record.get("of")
            if change_kind == "down" and selector == [way, what] and run:
                return describe_owner(run)
    return ""


def heal(folder: Path, within: Path | None = None) -> HealResult:
    """Apply a directory's undo records, or report the holder if a live agent has locked it.

    With ``within``, heal only for the runs in that folder.
    """
    return run_heal_command(
        [sys.executable, "-E", "-s", str(AGENT), *heal_arguments(str(folder), within)], folder
    )


def heal_arguments(state: str, within: Path | None) -> list[str]:
    """Return the agent's arguments for healing a directory; only for the runs in ``within``, if given."""
    return ["heal", "--state", state, *(["--within", str(within)] if within else [])]


def run_heal_command(
    argv: Sequence[str], folder: Path, sent: bytes = b"", *, failure: str = "could not be healed"
) -> HealResult:
    """Run a local or remote ``heal`` command with ``sent`` on stdin, and return its result.

    If the command fails, the result has one leftover (``left``): "FOLDER FAILURE: cause".
    """
    try:
        process = subprocess.run(argv, input=sent, capture_output=True, timeout=HEAL_WITHIN_S, check=False)
        return parse_heal_result(process.stdout)
    except (OSError, subprocess.TimeoutExpired) as error:
        return HealResult(left=(f"{folder} {failure}: {error}",))
    except ValueError, AttributeError:  # the command printed no valid result
        error_lines = process.stderr.decode(errors="replace").strip().splitlines()
        cause = error_lines[-1].removeprefix("seatrial: ") if error_lines else f"code {process.returncode}"
        return HealResult(left=(f"{folder} {failure}: {cause}",))


def parse_heal_result(text: str | bytes) -> HealResult:
    """Parse the last line of ``heal`` output; a login banner may precede it.

    Raises ValueError or AttributeError if the line is malformed.
    """
    result = json.loads(text.splitlines()[-1] if text else text)
    undone, remaining = (tuple(map(describe_record, result.get(key, ()))) for key in ("undone", "left"))
    former_owners = owners([*result.get("undone", ()), *result.get("left", ())])
    return HealResult(undone, remaining, result.get("holder"), former_owners)


def heal_all() -> Iterator[tuple[Path, HealResult]]:
    """Heal each state directory and yield its result, skipping live ``local`` driver agents."""
    for folder in folders():
        if not folder.name.startswith(LAB):
            yield folder, heal(folder)
        else:
            yield from _heal_lab(folder)


def heal_within(within: Path, runs: Iterable[Path]) -> Iterator[tuple[Path, HealResult]]:
    """Heal only the state directories of ``runs``, the run directories in the absolute folder ``within``."""
    # A lab (a run of the ``local`` driver) has a state directory of its own; other runs share theirs.
    labs = {lab.name for run in runs if (lab := lab_folder(run.name, run))}
    for folder in folders():
        if folder.name in labs:
            yield from _heal_lab(folder)
        elif not folder.name.startswith(LAB) and _was_used_within(folder, within):
            yield folder, heal(folder, within)


def _was_used_within(folder: Path, within: Path) -> bool:
    """Return whether a run in the folder ``within`` used this state directory; False if it is unreadable."""
    try:
        with closing(StateFolder(str(folder), make=False)) as state:
            return was_used_within(state, str(within))
    except FolderError, OSError:
        return False


def _heal_lab(folder: Path) -> Iterator[tuple[Path, HealResult]]:
    """Heal and remove the state directory of a lab, unless a live agent has locked it.

    Yield the folder and the result of healing. Yield nothing if it is locked, or has no undo records.
    """
    healed = heal(folder) if (folder / RECORDS).exists() else None
    is_locked = healed is not None and healed.holder is not None
    if not is_locked:
        _remove(folder)
        if healed:
            yield folder, healed


def _remove(folder: Path) -> None:
    """Remove a state directory if it is no longer needed.

    It is kept if an agent has locked it, if it records changes that have not been undone, or if it contains
    files that Seatrial did not create.
    """
    try:
        state = StateFolder(str(folder), make=False)
        lock = state.lock({"run": "heal", "owner": f"process {os.getpid()}"})
    except FolderLocked, FolderError, OSError:
        return
    has_only_known_files = set(os.listdir(state.path)) <= FILES
    if has_only_known_files and not read_open(state.path):
        shutil.rmtree(folder, ignore_errors=True)
    lock.release()
    state.close()


def heal_and_remove(folder: Path) -> list[str]:
    """Heal and remove the state directory of an exited local agent.

    If healing is incomplete, keep the directory and return descriptions of the leftovers.
    """
    leftovers: list[str] = []
    if (folder / RECORDS).exists():
        leftovers += heal(folder).left
    if not leftovers:
        _remove(folder)
    return leftovers
