"""The files that define a campaign's trials. They may not change while it runs, or before it resumes.

A network file is hashed by its data without the waivers, which ``waiver_changes`` follows instead.
"""

from __future__ import annotations

import hashlib
import os
from collections.abc import Iterable, Mapping
from pathlib import Path
from typing import Any

from faults.agent.processes.executables import is_program
from faults.fields import as_list
from runner.campaigns.trials.trial_records import Attempt
from runner.campaigns.trials.waiver_changes import KEYS, DeclaredWaiver
from runner.engine.input_hashes import digest
from runner.scenario.document import yaml_parser
from runner.scenario.document.overrides import read_file
from runner.scenario.document.secret_literals import conceal_document
from runner.scenario.document.secrets import concealed_hash

WAIVERS_CHANGED = "the waivers of the network file changed while trials ran"
_IMAGE = "--in-cluster image"


class Sources:
    """The scenario files, network files and reset programs of a campaign, and the image that runs it."""

    def __init__(self, files: Iterable[str], image: str = "", *, networks: Iterable[str] = ()) -> None:
        self._files = sorted(map(os.path.normpath, files))
        self._networks = sorted(set(map(os.path.normpath, networks)) - set(self._files))
        self._image = {_IMAGE: image} if image else {}
        self.waivers = self._read_waivers()
        """The waivers that the network files had when this object was made."""

    def hashes(self) -> dict[str, str]:
        """Return the current hashes of the campaign's input files."""
        files = {path: _source_hash(path) for path in self._files}
        return files | {path: _network_hash(path) for path in self._networks} | self._image

    def changed(self, before: Mapping[str, str]) -> list[str]:
        """Return the campaign inputs that differ from their recorded hashes.

        ``before`` maps paths to hashes. If it is empty, nothing was recorded, and nothing counts as changed.
        """
        if not before:
            return []
        now = self.hashes()
        changed = [name for name in {**before, **now} if before.get(name) != now.get(name)]
        # Earlier releases hashed the whole network file.
        return [
            name
            for name in changed
            if not (name in self._networks and before.get(name) == _source_hash(name))
        ]

    def has_other_waivers(self) -> bool:
        """Return whether the waivers of a network file have changed since this object was made."""
        return self._read_waivers() != self.waivers

    def _read_waivers(self) -> tuple[DeclaredWaiver, ...]:
        documents = {path: _network_in(_read_network(path).data or {}) for path in self._networks}
        return tuple(
            DeclaredWaiver(path, key, waiver)
            for path, data in documents.items()
            for key in KEYS
            for waiver in as_list(data.get(key) or [])
        )


def first_sources(records: Iterable[Attempt]) -> Mapping[str, str]:
    """Return the input file hashes that were recorded when a campaign began."""
    return next((record.sources for record in records if record.sources), {})


def _source_hash(path: str) -> str:
    """Hash a source. Attempts are published, so the hash must not confirm a guess at a secret in the file."""
    content = None if is_program(path) else read_file(Path(path), path, problems=[])
    return (content and concealed_hash(content)) or digest(path)


def _read_network(path: str) -> yaml_parser.Document:
    """Parse a network file, with placeholders for its secrets. Its data is None if it is invalid."""
    document = yaml_parser.read(read_file(Path(path), path, problems=[]) or b"", path)
    is_valid = isinstance(document.data, dict) and not document.problems
    document.data = conceal_document(document, {})[0] if is_valid else None
    return document


def _network_in(data: dict[str, Any]) -> dict[str, Any]:
    """Return the network of a network file, or of a scenario that has its own."""
    return data["network"] if isinstance(data.get("network"), dict) else data


def _network_hash(path: str) -> str:
    """Hash what a network file says, apart from its waivers."""
    document = _read_network(path)
    if document.data is None:
        return _source_hash(path)

    def as_written(value: Any, loc: tuple[Any, ...]) -> Any:
        if isinstance(value, dict):  # the order counts: the last of ``versions`` is the candidate
            return {key: as_written(child, (*loc, key)) for key, child in value.items()}
        if isinstance(value, list):
            return [as_written(child, (*loc, index)) for index, child in enumerate(value)]
        # A command gets 1.10 and 1.1 as they are written.
        return value if isinstance(value, str) else (document.scalar_texts.get(loc), value)

    for key in KEYS:
        _network_in(document.data).pop(key, None)
    sections = [(key, as_written(document.data[key], (key,))) for key in sorted(document.data)]
    return hashlib.sha256(ascii(sections).encode()).hexdigest()
