"""The manifest of a gate or run (``evidence.json``): SHA-256 hashes of its inputs and results.

``scan_folder`` derives the content from the folder alone, and a stored manifest is only compared with that.
No path is opened because a manifest lists it, and symlinks are not followed.
"""

from __future__ import annotations

import hashlib
import json
import os
import re
import stat
from collections import Counter, defaultdict
from collections.abc import Iterator, Mapping
from contextlib import nullcontext, suppress
from dataclasses import dataclass, field
from datetime import UTC, datetime
from io import BufferedReader
from pathlib import Path
from typing import IO, Annotated, Any, Literal

from pydantic import BaseModel, ConfigDict, Field, ValidationError

import runner
from runner.campaigns.attestation import signatures
from runner.campaigns.gate import folder as gates
from runner.records import compression
from runner.records.migration.gates import covers_all_files
from runner.records.run_directory import DirectoryError, RunDirectory
from runner.records.running_programs import Running, RunningProgram

FILE = "evidence.json"
SIGNATURE = f"{FILE}.sig"
GATE_FILES = (gates.FILE, "summary.md")
RUN_FILES = ("journal.jsonl", "scenario.yaml", "plan.json", "verdict.json")
"""The core files of a run, which every manifest covers."""
SCHEMA = 1
MAX_BYTES = 64 << 20
"""Size limit for a manifest, a result file or one journal line."""
_FOLDERS = re.compile(r"attempts|logs|schedules|trials(/[^/]+(/logs)?)?")
_COMPRESSED_JOURNAL = "journal.jsonl.xz"

REMEDY = "a gate writes one when it finishes; for a single run, pass --evidence"

Sha256 = Annotated[str, Field(pattern="^[0-9a-f]{64}$")]


class ManifestError(Exception):
    """A manifest cannot be written or read. The message is user-facing."""


class _Part(BaseModel):
    model_config = ConfigDict(frozen=True, extra="forbid", strict=True)


class InputUsage(_Part):
    """A scenario file or node program, with the number of runs that used it.

    ``sha256`` is None if the content is unknown or is part of Seatrial.
    """

    name: str
    sha256: Sha256 | None
    runs: int


class ProgramUsage(InputUsage):
    """A node program. ``ran_as`` has the versions in which a node ran it; "" is an unnamed one."""

    ran_as: list[str] = Field(default=[], exclude_if=lambda versions: not versions)


class Machine(_Part):
    """A host that Seatrial ran on, with its number of runs."""

    name: str
    kernel: str
    processor: str
    runs: int


class GateFile(_Part):
    """The gate file's original path and its hash."""

    file: str
    sha256: str


class Acceptance(_Part):
    """A difference from the previous version that a waiver accepted. ``found`` is what the trials showed."""

    difference: str
    previous: str
    reason: str
    of: str
    up_to: str
    fields: list[str]
    found: str


class Manifest(_Part):
    """The content of ``evidence.json``."""

    schema_: Literal[0, 1] = Field(0, alias="schema")
    seatrial: str
    """The Seatrial version."""
    made: str
    """The creation time."""
    answer: str | None
    """The gate's decision, or the run's verdict."""
    gate: GateFile | None
    """The gate file, with its hash as ``sha256sum`` prints it."""
    scenarios: list[InputUsage]
    """The scenario files, with their hashes."""
    programs: list[ProgramUsage]
    """The node programs that ran, and those that commands and ``versions`` name. The built-in network is
    identified by Seatrial's version.
    """
    machines: list[Machine]
    """The machines that Seatrial ran on."""
    accepted: list[Acceptance] = []
    """The differences from the previous version that the network file accepted."""
    files: dict[str, Sha256]
    """The hash of every covered file, by its path in the folder."""


@dataclass
class FolderContent:
    """The current content of a gate or run folder.

    ``files`` maps paths to SHA-256 hashes; the hash is empty for anything but a readable regular file.
    """

    path: Path
    files: dict[str, str] = field(default_factory=dict)
    runs: tuple[str, ...] = ()
    """Relative paths of the run folders; ``.`` if the folder is itself a run."""
    uncovered: list[str] = field(default_factory=list)
    """Files, and folders with a trailing slash, that the evidence does not cover."""
    metadata: dict[str, Any] = field(default_factory=dict)
    """Metadata derived from the files, keyed by the field names of ``Manifest``."""


def scan_folder(path: Path, known: Manifest | None = None) -> FolderContent:
    """Hash the files that a manifest covers, and collect the runs' metadata. Raises ManifestError.

    ``known`` is an existing manifest, whose schema and file list then determine which files are covered.
    """
    content = FolderContent(path)
    if not path.is_dir():
        raise ManifestError(f"{path}: there is no such folder")
    is_gate = any(os.path.lexists(path / subpath) for subpath in (gates.FILE, gates.TRIALS))
    content.runs = tuple(_runs(path)) if is_gate else (".",)
    run_metadata: list[dict[str, Any]] = []
    for subpath, is_file in _entries(path, ""):
        # A compressed journal is listed and hashed as if it were uncompressed.
        if subpath.endswith(_COMPRESSED_JOURNAL) and not os.path.lexists(path / subpath.removesuffix(".xz")):
            subpath = subpath.removesuffix(".xz")
        if _is_covered(subpath, known, is_file=is_file):
            _hash_file(content, subpath, run_metadata)
        else:
            is_folder = not is_file and (path / subpath).is_dir()
            content.uncovered.append(f"{subpath}/" if is_folder else subpath)
    if not any(map(_is_core, content.files)):
        raise ManifestError(f"{path}: not a gate folder or run folder")
    content.metadata = _folder_metadata(path, run_metadata, is_gate=is_gate)
    return content


def _is_covered(subpath: str, known: Manifest | None, *, is_file: bool) -> bool:
    """Return whether a manifest should have a hash for the folder entry ``subpath``.

    ``known`` is the existing manifest that is being verified, or None when a new one is written. Every
    manifest covers the core files, such as verdicts and journals, and the paths that it lists itself. All
    other regular files are covered unless they are hidden, or the manifest covers only the core files.
    """
    is_hidden = "/." in f"/{subpath}"
    if is_file and not is_hidden and (known is None or covers_all_files(known.schema_)):
        return True
    return _is_core(subpath) or (known is not None and subpath in known.files)


def _folder_metadata(path: Path, run_metadata: list[dict[str, Any]], *, is_gate: bool) -> dict[str, Any]:
    """Return the manifest fields that describe the gate or run in ``path``: its result and its inputs.

    ``run_metadata`` has the scenarios, programs and machines from each run's journal.
    """
    accepted = []
    if is_gate:
        result = _read_json_object(path / gates.FILE)
        answer = result.get("answer")
        gate_file = {"file": _optional_str(result.get("file")), "sha256": _optional_str(result.get("sha256"))}
        with suppress(KeyError, TypeError):  # verification reports a damaged gate.json
            own = (one for one in result["comparisons"] if one["status"] == "accepted")
            accepted = [{**one["waiver"], "found": one["text"]} for one in own]
    else:
        answer = _read_json_object(path / "verdict.json").get("verdict")
        gate_file = None
    return {
        "answer": _optional_str(answer),
        "gate": gate_file,
        "scenarios": _count_runs(run_metadata, "scenarios"),
        "programs": _programs(run_metadata),
        "machines": _count_runs(run_metadata, "machines"),
        "accepted": accepted,
    }


def write_manifest(path: Path, key: Path | None = None) -> None:
    """Write a folder's manifest, and sign it if a key is given.

    A manifest that is still accurate is kept, with its signature. Raises ManifestError, SignatureError.
    """
    content = scan_folder(path)
    if unhashable := [name for name, sha256 in content.files.items() if not sha256]:
        raise ManifestError(
            f"{path / unhashable[0]}: not a regular file; remove it so that the manifest can be written"
        )
    manifest_text = ""
    with suppress(ManifestError):
        existing, existing_bytes = read(path)
        existing_metadata = existing.model_dump(include=set(content.metadata))
        if (existing.files, existing_metadata) == (content.files, content.metadata):
            manifest_text = existing_bytes.decode()
    if not manifest_text:
        origin = {"seatrial": runner.__version__, "made": datetime.now(UTC).isoformat(timespec="seconds")}
        data = {"schema": SCHEMA, **origin, **content.metadata, "files": content.files}
        manifest_text = json.dumps(data, indent=2, ensure_ascii=False) + "\n"
        (path / SIGNATURE).unlink(missing_ok=True)
    try:
        RunDirectory(path).write(path / FILE, manifest_text)
        if key is not None:
            signature = signatures.sign(manifest_text.encode(), key)
            RunDirectory(path).write(path / SIGNATURE, signature.decode())
    except DirectoryError as error:
        raise ManifestError(str(error)) from None


def read(path: Path) -> tuple[Manifest, bytes]:
    """Return a folder's manifest, parsed and as raw bytes. Raises ManifestError."""
    file = path / FILE
    raw = read_bounded(file)
    if raw is None:
        raise ManifestError(f"{file}: the manifest is missing: {REMEDY}")
    try:
        manifest = Manifest.model_validate_json(raw)
    except ValidationError as error:
        first_error = error.errors()[0]
        location = ".".join(map(str, first_error["loc"]))
        raise ManifestError(
            f"{file}: invalid manifest: {location[:80] or 'top level'}: {first_error['msg']}"
        ) from None
    for name in manifest.files:
        if not _is_inside(name):
            raise ManifestError(
                f"{file}: invalid manifest entry '{name[:200]}': expected a gate or run file in this folder"
            )
    return manifest, raw


def read_bounded(file: Path) -> bytes | None:
    """Read a regular file, or return None. Raises ManifestError if it exceeds ``MAX_BYTES``."""
    stream = _open_regular_file(file)
    if stream is None:
        return None
    with stream:
        raw = stream.read(MAX_BYTES + 1)
    if len(raw) > MAX_BYTES:
        raise ManifestError(f"{file}: the file is larger than {MAX_BYTES >> 20} MiB")
    return raw


def is_intact(file: Path) -> bool:
    """Return whether the file's current content matches the manifest of its run or gate."""
    file = file.absolute()
    # Try the file's own folder, then the one two levels higher: the gate's, if the file is in trials/RUN/.
    for folder in (*file.parents[:1], *file.parents[2:3]):
        with suppress(ManifestError, KeyError):
            manifest, _ = read(folder)
            recorded_hash = manifest.files[file.relative_to(folder).as_posix()]
            if recorded_hash == hashlib.sha256(read_bounded(file) or b"").hexdigest():
                return True
    return False


def _entries(path: Path, prefix: str) -> Iterator[tuple[str, bool]]:
    """Yield (path relative to ``path``, whether it is a regular file with a printable path) for each entry.

    ``prefix`` is the subfolder to list, with a trailing slash, or "" for ``path`` itself. Subfolders that
    Seatrial writes (``_FOLDERS``) are listed recursively. Any other folder is yielded as a single entry.
    """
    try:
        with os.scandir(path / prefix) as listing:
            entries = sorted(listing, key=lambda entry: entry.name)
    except OSError as error:
        raise ManifestError(f"{path / prefix}: cannot be read: {error.strerror}") from None
    for entry in entries:
        subpath = prefix + entry.name
        if entry.is_dir(follow_symlinks=False) and _FOLDERS.fullmatch(subpath):
            yield from _entries(path, f"{subpath}/")
        elif subpath not in (FILE, SIGNATURE):  # a manifest cannot cover itself or its signature
            yield subpath, entry.is_file(follow_symlinks=False) and subpath.isprintable()


def _is_inside(name: str) -> bool:
    """Return whether a path is printable, relative and cannot lead out of its folder."""
    return name.isprintable() and not {"", ".", ".."} & set(name.split("/"))


def _is_core(name: str) -> bool:
    """Return whether a path is one that every manifest covers."""
    *folders, file_name = name.split("/")
    if not folders:
        return file_name in (*GATE_FILES, *RUN_FILES)
    # In a subfolder, only a path of the form trials/RUN/FILE qualifies.
    return (
        len(folders) == 2
        and folders[0] == gates.TRIALS
        and folders[1] not in ("", ".", "..")
        and file_name in RUN_FILES
    )


def _runs(path: Path) -> Iterator[str]:
    """Yield a gate's run folders, ignoring symlinks."""
    trials_folder = path / gates.TRIALS
    if trials_folder.is_symlink() or not trials_folder.is_dir():
        return
    with os.scandir(trials_folder) as entries:
        yield from sorted(f"{gates.TRIALS}/{e.name}" for e in entries if e.is_dir(follow_symlinks=False))


def _open_regular_file(file: Path) -> BufferedReader | None:
    """Open a regular file without following a symlink; return None for anything else."""
    try:
        descriptor = os.open(file, os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK | os.O_CLOEXEC)
    except OSError:
        return None
    if not stat.S_ISREG(os.fstat(descriptor).st_mode):
        os.close(descriptor)
        return None
    return open(descriptor, "rb")


def _hash_file(
    folder_content: FolderContent, name: str, run_metadata: list[dict[str, Any]] | None = None
) -> None:
    """Hash the file ``name`` of a folder, and store the hash in ``folder_content.files``.

    A missing file gets no entry. A damaged file, or one that is not a regular file, gets "".

    Passing ``run_metadata`` turns on special handling of journals. A journal's scenario, machine and programs
    are appended to that list. A compressed journal is hashed by its uncompressed content.
    """
    file = folder_content.path / name
    is_journal = run_metadata is not None and file.name == "journal.jsonl"
    # A compressed journal is listed under its uncompressed name, which then does not exist.
    is_compressed = is_journal and not os.path.lexists(file)
    stored_file = compression.compressed_path(file) if is_compressed else file
    if not os.path.lexists(stored_file):
        return
    stream = _open_regular_file(stored_file)
    if stream is None:
        folder_content.files[name] = ""
        return
    try:
        with stream, compression.decompressed(stream) if is_compressed else nullcontext(stream) as content:
            if is_journal and run_metadata is not None:
                run_metadata.append({**_journal_metadata(content), "running": _running(file.parent)})
                content.seek(0)
            folder_content.files[name] = hashlib.file_digest(content, "sha256").hexdigest()
    except compression.CorruptFileError:
        folder_content.files[name] = ""


def _journal_metadata(journal: IO[bytes]) -> dict[str, Any]:
    """Extract a journal's scenario, machine and programs, keyed as in ``Manifest``."""
    metadata: dict[str, Any] = {"scenarios": [], "programs": [], "machines": []}
    while line := journal.readline(MAX_BYTES):
        # Most lines are samples, so check the start of a line before parsing it.
        line_start = line[:120]
        event_name = next(
            (name for name in ("run", "programs") if f'"event":"{name}"'.encode() in line_start), None
        )
        if event_name is None:
            continue
        with suppress(ValueError, RecursionError, TypeError, KeyError, AttributeError):
            event = json.loads(line)
            if event_name == "programs":
                metadata["programs"] = [
                    _input_entry(program["program"], program["sha256"]) for program in event["programs"]
                ]
                break
            # The ``run`` event, which precedes ``programs``, describes the scenario and the machine.
            metadata["scenarios"] = [_input_entry(event["scenario"]["name"], event["scenario"]["sha256"])]
            if machine := event.get("machine"):
                cpu = machine.get("processor") or machine["architecture"]
                fields = {"name": machine["name"], "kernel": machine["kernel"], "processor": cpu}
                metadata["machines"] = [{k: str(v) for k, v in fields.items()}]
    return metadata


def _running(run: Path) -> list[RunningProgram]:
    """Return the executables and scripts that a run's nodes were seen to run."""
    with suppress(KeyError, TypeError, AttributeError):
        running = Running.from_json(_read_json_object(RunDirectory(run).inputs)["running"])
        return [program for program in running.programs if program.is_executed]
    return []


def _programs(run_metadata: list[dict[str, Any]]) -> list[dict[str, Any]]:
    """Merge the programs that the runs named with those that they ran."""
    versions = defaultdict[tuple[str, str], set[str]](set)
    merged = []
    for metadata in run_metadata:
        for program in metadata["running"]:
            versions[program.name, program.sha256].add(program.version)
        running = [_input_entry(program.name, program.sha256) for program in metadata["running"]]
        merged.append({"programs": [*metadata["programs"], *running]})
    return [
        entry | ({"ran_as": sorted(ran_as)} if (ran_as := versions[entry["name"], entry["sha256"]]) else {})
        for entry in _count_runs(merged, "programs")
    ]


def _input_entry(name: Any, sha256: Any) -> dict[str, Any]:
    return {"name": str(name), "sha256": None if sha256 is None else str(sha256)}


def _count_runs(run_metadata: list[dict[str, Any]], key: str) -> list[dict[str, Any]]:
    """Merge the runs' lists under ``key``, such as "programs", and count the runs that have each entry.

    For example, a program that three runs used is listed once, with the additional field ``"runs": 3``.
    """
    runs_by_entry: Counter[tuple[tuple[str, Any], ...]] = Counter()
    for metadata in run_metadata:
        # Tuples make the entries hashable, and the set counts each entry only once per run.
        runs_by_entry.update({tuple(entry.items()) for entry in metadata[key]})
    return [{**dict(entry), "runs": runs_by_entry[entry]} for entry in sorted(runs_by_entry, key=str)]


def _read_json_object(file: Path) -> Mapping[str, Any]:
    """Read a JSON object; return an empty mapping if the file is missing or invalid."""
    with suppress(ValueError, RecursionError):
        data = json.loads(read_bounded(file) or b"{}")
        return data if isinstance(data, dict) else {}
    return {}


def _optional_str(value: Any) -> str | None:
    return None if value is None else str(value)
