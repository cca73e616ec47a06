"""Hash the files and shell variables that a scenario uses, and record them in a run's ``inputs.json``.

The inputs are:

- files named in the commands and ``env`` of local nodes, set-up steps, workloads and activities, observer
  scripts, and the sources of ``files`` and ``copy``;
- files that those shell scripts name or source, also after a ``cd``;
- modules that Python imports or runs with ``-m``, from the project or a ``PYTHONPATH`` that the scenario or a
  script sets;
- folders that node commands name, except those that contain the scenario. Up to 10,000 files are hashed. If a
  folder changes during a trial, only its first 100 files are compared, up to 1 MiB each;
- each group's ``snapshot``, by the names, sizes and modification times of its files;
- the files of ``deploy``, Compose's ``.env``, the mounts, configs and environment files that ``docker compose
  config`` resolves, and files included by a relative path without variables;
- each shell variable that Compose files use and that ``deploy.env`` does not set. Only its hash is stored.

Top-level folders, credential files, Compose secrets, a mount of the whole project and the host's state
(``/proc``, ``/var/log``) are not inputs. Neither is a data file that every trial writes, unless its content
never changes.
"""

from __future__ import annotations

import hashlib
import json
import logging
import math
import os
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import asdict, dataclass, replace

from faults.agent.processes.executables import is_program
from runner.networks.base import NetworkError
from runner.networks.snapshots import snapshots_of, survey
from runner.records.run_directory import DirectoryError, RunDirectory
from runner.records.running_programs import Running
from runner.redaction import redact
from runner.redaction.names import is_secret, is_secret_name
from runner.scenario.files.referenced_files import Kind, is_top_level, members, references, shell_variables
from runner.scenario.model import Scenario

SECRET_BYTES = 32
"""A shorter data file may be a password. Its hash is stretched with scrypt, which makes guessing slow."""
MAX_BYTES = 2 << 30
"""A larger file is identified by its size and modification time."""
FOLDER_BYTES = 256 << 20
"""How much of a folder argument is read. Further files are identified by size and modification time."""
SECRET = "secret"
"""Stands for the hash of a secret, which would confirm a guess."""
QUIET_S, PROGRESS_EVERY_S = 2.0, 10.0

_Stamp = tuple[tuple[str, int, int], ...]


@dataclass(frozen=True)
class InputFile:
    """A referenced file or folder; ``digest`` is empty if it cannot be read."""

    path: str
    digest: str
    release: bool
    """Whether the nodes use it. Otherwise it belongs to the test: a workload, observer or activity."""
    written: bool = False
    """Whether this data file was written during the run, and so may be an output."""
    replaced: bool = False
    """Whether this program or snapshot changed during the run."""
    rewritten: bool = False
    """Whether it was written but kept its content, as when a node saves its configuration."""
    kind: Kind = "data"

    @property
    def is_output(self) -> bool:
        """Whether the run created, changed or removed this data file."""
        return self.written and not self.rewritten


def digest(path: str, *, folder_bytes: float = math.inf) -> str:
    """Return the hash of a file or folder, or an empty string if it cannot be read.

    At most ``folder_bytes`` of a folder are read; further files are identified by size and modification time.
    A folder or a short file may hold a password, so its hash goes through scrypt, which makes guessing slow.
    """
    try:
        if os.path.isdir(path):
            rows = []
            for file in members(path):
                size = os.path.getsize(file)
                fits_budget = size <= folder_bytes
                rows.append((os.path.relpath(file, path), _sha256(file, read=fits_budget)))
                if fits_budget:
                    folder_bytes -= size
            return _scrypt_hash(json.dumps(rows))
        may_be_password = os.path.getsize(path) < SECRET_BYTES and not is_program(path)
        if may_be_password and is_secret_name(os.path.splitext(os.path.basename(path))[0]):
            return SECRET
        return _scrypt_hash(_sha256(path)) if may_be_password else _sha256(path)
    except OSError:
        return ""


def _sha256(path: str, *, read: bool = True) -> str:
    """Hash a file's content, or only its size and modification time if it is not to be read."""
    stat = os.stat(path)
    if not read or stat.st_size > MAX_BYTES or not os.path.isfile(path):
        return hashlib.sha256(f"{stat.st_size} {stat.st_mtime_ns}".encode()).hexdigest()
    return content_sha256(path)


def content_sha256(path: str) -> str:
    """Return the SHA-256 of a file's content. Raises OSError."""
    with open(path, "rb") as file:
        return hashlib.file_digest(file, "sha256").hexdigest()


def _scrypt_hash(text: str) -> str:
    """Hash a text with scrypt, so that a short secret cannot be guessed quickly from its hash."""
    return hashlib.scrypt(text.encode(), salt=b"seatrial input", n=1 << 13, r=8, p=1, dklen=32).hex()


def _stamp(path: str) -> _Stamp:
    """Return the path, size and ctime of a file or of each file in a folder, to detect writes."""
    try:
        return tuple((file, (stat := os.stat(file)).st_size, stat.st_ctime_ns) for file in members(path))
    except OSError:
        return ()


def _variable_digests(names: list[str]) -> dict[str, str]:
    """Hash the variables that are set. Any of them may be a password, so the hashes are stretched."""
    values = {name: os.environ[name] for name in names if name in os.environ}
    return {
        name: SECRET
        if is_secret(name, value) or redact(value) != value
        else _scrypt_hash(json.dumps([name, value]))
        for name, value in values.items()
    }


@contextmanager
def _progress(current: Callable[[], str]) -> Iterator[None]:
    """Log what is being hashed, once that takes long. A thread does so, because one file can take long."""
    done = threading.Event()

    def report() -> None:
        wait_s = QUIET_S
        while not done.wait(wait_s):
            logging.getLogger("seatrial.progress").warning("seatrial: hashing the inputs: %s", current())
            wait_s = PROGRESS_EVERY_S

    thread = threading.Thread(target=report, name="hashing progress", daemon=True)
    thread.start()
    try:
        yield
    finally:
        done.set()
        thread.join()


class InputHashes:
    """The referenced files of one scenario. A file is hashed again only after it was written."""

    def __init__(self, scenario: Scenario) -> None:
        """Hash the scenario's files, and remember their stamps (size and ctime) to detect later writes."""
        self._scenario = scenario
        self._digests: dict[tuple[str, _Stamp], str] = {}
        self.unhashed: list[str] = []
        """The top-level folders that the scenario names."""
        self.running = Running()
        """What the nodes were seen to run."""
        self.files = self._read()  # this also fills ``_digests``, whose keys are (path, stamp)
        self._initial = dict(self.files)  # a copy, because ``files`` is updated after set-up and at the end
        path_stamp_pairs = self._digests.keys()
        self._initial_stamps = dict(path_stamp_pairs)
        names = shell_variables(scenario)
        self.variables = _variable_digests(names) if names else None

    def record_start(self, directory: RunDirectory) -> None:
        """Write ``inputs.json``. Raises DirectoryError."""
        data: dict[str, object] = {"schema": 0, "files": [asdict(file) for file in self.files.values()]}
        if self.unhashed:
            data["unhashed"] = self.unhashed
        if self.variables is not None:
            data["variables"] = self.variables
        if self.running != Running():
            data["running"] = self.running.to_json()
        directory.write(directory.inputs, json.dumps(data, indent=2) + "\n")

    def after_setup(self) -> None:
        """Hash the input files again after set-up steps, which may have built the nodes' programs."""
        if self._scenario.network.setup:
            self.files = self._read()

    def record_end(self, directory: RunDirectory) -> None:
        """Update ``inputs.json`` at the end of the run, to mark the files that changed during it.

        A program is marked ``replaced`` if its content changed. Any other file is marked ``written`` if it
        was written to, and also ``rewritten`` if its content stayed the same nevertheless.
        """
        current_files = self._read()
        # Keep the earlier record of each known path, and add the paths that are new.
        known_and_new_files = current_files | self.files
        for path, file in known_and_new_files.items():
            current = current_files.get(path)
            if current is not None and current.kind in ("program", "snapshot"):
                self.files[path] = replace(file, replaced=current.digest != file.digest)
            else:
                # A stamp is the size and ctime, so it changes even if the same content is written again.
                written = _stamp(path) != self._initial_stamps.get(path)
                # Compare the records from the start, from after set-up and from now.
                has_same_content = self._initial.get(path) == file == current
                self.files[path] = replace(file, written=written, rewritten=written and has_same_content)
        with suppress(DirectoryError):  # the run reports a lost directory when it writes its verdict
            self.record_start(directory)  # writes the whole file again, now with these marks

    def _read(self) -> dict[str, InputFile]:
        """Hash the scenario's input files, reusing the hashes of files that were not written since."""
        files, current = {}, "searching for them"
        with _progress(lambda: current):
            found = references(self._scenario, with_top_level=True)
            top_level = {one.path for one in found if is_top_level(one.path)}
            self.unhashed = sorted({path.replace("//", "/") for path in top_level})
            found = [one for one in found if one.path not in top_level]
            for number, reference in enumerate(found, 1):
                current = f"{reference.path} ({number} of {len(found)})"
                key = reference.path, _stamp(reference.path)
                if key not in self._digests:
                    limit = FOLDER_BYTES if reference.kind == "folder" else math.inf
                    self._digests[key] = digest(reference.path, folder_bytes=limit)
                files[reference.path] = InputFile(
                    reference.path, self._digests[key], reference.release, kind=reference.kind
                )
            for folder in sorted({*snapshots_of(self._scenario.network, self._scenario.folder).values()}):
                current = str(folder)
                with suppress(NetworkError):  # the driver reports it
                    files[current] = InputFile(current, survey(folder).digest, release=False, kind="snapshot")
        return files
