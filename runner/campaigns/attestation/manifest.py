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
from collections import Counter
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
from runner.records.run_directory import DirectoryError, RunDirectory

FILE = "evidence.json"
SIGNATURE = f"{FILE}.sig"
GATE_FILES = (gates.FILE, "summary.md")
RUN_FILES = ("journal.jsonl", "scenario.yaml", "plan.json", "verdict.json")
"""The only files that schema 0 covers. Schema 1 covers everything but the nodes' data and hidden files."""
SCHEMA = 1
MAX_BYTES = 64 << 20
"""Size limit for a manifest, a result file or one journal line."""
_FOLDERS = re.compile(r"attempts|logs|trials(/[^/]+(/logs)?)?")
_PACKED = "journal.jsonl.xz"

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
    programs: list[InputUsage]
    """The node programs, including each of ``versions``. The built-in network is identified by Seatrial's
    version.
    """
    machines: list[Machine]
    """The machines that Seatrial ran on."""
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
    """Hash the files that a manifest covers, by the schema of ``known`` if given. Raises ManifestError."""
    content = FolderContent(path)
    if not path.is_dir():
        raise ManifestError(f"{path}: there is no such folder")
    is_gate = any(os.path.lexists(path / name) for name in (gates.FILE, gates.TRIALS))
    content.runs = tuple(_runs(path)) if is_gate else (".",)
    metadata: list[dict[str, Any]] = []
    for name, is_file in _entries(path, ""):
        if name.endswith(_PACKED) and not os.path.lexists(path / name.removesuffix(".xz")):
            name = name.removesuffix(".xz")
        is_covered = is_file and (known is None or known.schema_ > 0) and "/." not in f"/{name}"
        if is_covered or _is_core(name) or (known is not None and name in known.files):
            _add(content, name, metadata)
        else:
            content.uncovered.append(name if is_file or not (path / name).is_dir() else f"{name}/")
    if not any(map(_is_core, content.files)):
        raise ManifestError(f"{path}: not a gate folder or run folder")
    result = _content(path / (gates.FILE if is_gate else "verdict.json"))
    content.metadata = {
        "answer": _text(result.get("answer" if is_gate else "verdict")),
        "gate": {"file": _text(result.get("file")), "sha256": _text(result.get("sha256"))}
        if is_gate
        else None,
        "scenarios": _count_runs(metadata, "scenarios"),
        "programs": _count_runs(metadata, "programs"),
        "machines": _count_runs(metadata, "machines"),
    }
    return content


def write_manifest(path: Path, key: Path | None = None) -> None:
    """Write a folder's manifest, and sign it if a key is given.

    A manifest that is still accurate is kept, with its signature. Raises ManifestError, SignatureError.
    """
    found = scan_folder(path)
    if odd := [name for name, sha256 in found.files.items() if not sha256]:
        raise ManifestError(
            f"{path / odd[0]}: not a regular file; remove it so that the manifest can be written"
        )
    text = ""
    with suppress(ManifestError):
        evidence, raw = read(path)
        if (evidence.files, evidence.model_dump(include=set(found.metadata))) == (
            found.files,
            found.metadata,
        ):
            text = raw.decode()
    if not text:
        made = {"seatrial": runner.__version__, "made": datetime.now(UTC).isoformat(timespec="seconds")}
        data = {"schema": SCHEMA, **made, **found.metadata, "files": found.files}
        text = json.dumps(data, indent=2, ensure_ascii=False) + "\n"
        (path / SIGNATURE).unlink(missing_ok=True)
    try:
        RunDirectory(path).write(path / FILE, text)
        if key is not None:
            signature = signatures.sign(text.encode(), key)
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
        evidence = Manifest.model_validate_json(raw)
    except ValidationError as error:
        first = error.errors()[0]
        where = ".".join(map(str, first["loc"]))
        raise ManifestError(
            f"{file}: invalid manifest: {where[:80] or 'top level'}: {first['msg']}"
        ) from None
    for name in evidence.files:
        if not (_is_inside(name) if evidence.schema_ else _is_core(name)):
            raise ManifestError(
                f"{file}: invalid manifest entry '{name[:200]}': expected a gate or run file in this folder"
            )
    return evidence, raw


def read_bounded(file: Path) -> bytes | None:
    """Read a regular file, or return None. Raises ManifestError if it exceeds ``MAX_BYTES``."""
    stream = _open(file)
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
    for folder in file.parents[:3:2]:
        with suppress(ManifestError, KeyError):
            recorded = read(folder)[0].files[file.relative_to(folder).as_posix()]
            if recorded == hashlib.sha256(read_bounded(file) or b"").hexdigest():
                return True
    return False


def _entries(path: Path, prefix: str) -> Iterator[tuple[str, bool]]:
    """Yield relative paths, and whether each is a regular file. Only Seatrial's own folders are entered."""
    try:
        with os.scandir(path / prefix) as listing:
            entries = sorted(listing, key=lambda entry: entry.name)
    except OSError as error:
        raise ManifestError(f"{path / prefix}: cannot be read: {error.strerror}") from None
    for entry in entries:
        name = prefix + entry.name
        if entry.is_dir(follow_symlinks=False) and _FOLDERS.fullmatch(name):
            yield from _entries(path, f"{name}/")
        elif name not in (FILE, SIGNATURE):
            yield name, entry.is_file(follow_symlinks=False) and name.isprintable()


def _is_inside(name: str) -> bool:
    return name.isprintable() and not {"", ".", ".."} & set(name.split("/"))


def _is_core(name: str) -> bool:
    """Return whether a path is hashed under every version of the manifest schema."""
    *run, file = name.split("/")
    if not run:
        return file in (*GATE_FILES, *RUN_FILES)
    return len(run) == 2 and run[0] == gates.TRIALS and run[1] not in ("", ".", "..") and file in RUN_FILES


def _runs(path: Path) -> Iterator[str]:
    """Yield a gate's run folders, ignoring symlinks."""
    trials_folder = path / gates.TRIALS
    if trials_folder.is_symlink() or not trials_folder.is_dir():
        return
    with os.scandir(trials_folder) as entries:
        yield from sorted(f"{gates.TRIALS}/{e.name}" for e in entries if e.is_dir(follow_symlinks=False))


def _open(file: Path) -> BufferedReader | None:
    """Open a regular file without following a symlink; return None for anything else."""
    try:
        descriptor = os.open(file, os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK | os.O_CLOEXEC)
    except OSError:
        return None
    if not stat.S_ISREG(os.fstat(descriptor).st_mode):
        os.close(descriptor)
        return None
    return open(descriptor, "rb")


def _add(found: FolderContent, name: str, heads: list[dict[str, Any]] | None = None) -> None:
    """Hash a file if it exists. For a journal, compressed or not, also add metadata to ``heads``."""
    file = found.path / name
    is_journal = heads is not None and file.name == "journal.jsonl"
    is_packed = is_journal and not os.path.lexists(file)
    if not os.path.lexists(compression.compressed_path(file) if is_packed else file):
        return
    stream = _open(compression.compressed_path(file) if is_packed else file)
    if stream is None:
        found.files[name] = ""
        return
    try:
        with stream, compression.decompressed(stream) if is_packed else nullcontext(stream) as content:
            if is_journal and heads is not None:
                heads.append(_journal_metadata(content))
                content.seek(0)
            found.files[name] = _sha256(content)
    except compression.CorruptFileError:
        found.files[name] = ""


def _sha256(content: IO[bytes]) -> str:
    found = hashlib.sha256()
    while part := content.read(1 << 20):
        found.update(part)
    return found.hexdigest()


def _journal_metadata(journal: IO[bytes]) -> dict[str, Any]:
    """Extract a journal's scenario, machine and programs, keyed as in ``Manifest``."""
    metadata: dict[str, Any] = {"scenarios": [], "programs": [], "machines": []}
    while line := journal.readline(MAX_BYTES):
        name = next((n for n in ("run", "programs") if f'"event":"{n}"'.encode() in line[:120]), None)
        if name is None:
            continue
        with suppress(ValueError, RecursionError, TypeError, KeyError, AttributeError):
            event = json.loads(line)
            if name == "programs":
                metadata["programs"] = [_input_entry(p["program"], p["sha256"]) for p in event["programs"]]
                break
            metadata["scenarios"] = [_input_entry(event["scenario"]["name"], event["scenario"]["sha256"])]
            if machine := event.get("machine"):
                cpu = machine.get("processor") or machine["architecture"]
                fields = {"name": machine["name"], "kernel": machine["kernel"], "processor": cpu}
                metadata["machines"] = [{k: str(v) for k, v in fields.items()}]
    return metadata


def _input_entry(name: Any, sha256: Any) -> dict[str, Any]:
    return {"name": str(name), "sha256": None if sha256 is None else str(sha256)}


def _count_runs(heads: list[dict[str, Any]], what: str) -> list[dict[str, Any]]:
    """Return each distinct entry with the number of runs that contain it."""
    count = Counter(one for head in heads for one in {tuple(row.items()) for row in head[what]})
    return [{**dict(row), "runs": runs} for row, runs in sorted(count.items(), key=lambda c: str(c[0]))]


def _content(file: Path) -> Mapping[str, Any]:
    """Read a JSON object; return an empty mapping if the file is missing or invalid."""
    with suppress(ValueError, RecursionError):
        data = json.loads(read_bounded(file) or b"{}")
        return data if isinstance(data, dict) else {}
    return {}


def _text(value: Any) -> str | None:
    return None if value is None else str(value)
