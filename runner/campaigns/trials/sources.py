"""The files that define a campaign's trials. They may not change while it runs, or before it resumes."""

from __future__ import annotations

import os
from collections.abc import Iterable, Mapping
from pathlib import Path

from faults.agent.processes.executables import is_program
from runner.campaigns.trials.trial_records import Attempt
from runner.engine.input_hashes import digest
from runner.scenario.document.overrides import read_file
from runner.scenario.document.secrets import concealed_hash

_IMAGE = "--in-cluster image"


class Sources:
    """The scenario files, network files and reset programs of a campaign, and the image that runs it."""

    def __init__(self, files: Iterable[str], image: str = "") -> None:
        self._files = sorted(map(os.path.normpath, files))
        self._image = {_IMAGE: image} if image else {}

    def hashes(self) -> dict[str, str]:
        """Return the current hashes of the campaign's input files."""
        return {path: _source_hash(path) for path in self._files} | self._image

    def changed(self, before: Mapping[str, str]) -> list[str]:
        """Return the campaign inputs that differ from their recorded hashes.

        ``before`` maps paths to hashes. If it is empty, nothing was recorded, and nothing counts as changed.
        """
        if not before:
            return []
        now = self.hashes()
        return [name for name in {**before, **now} if before.get(name) != now.get(name)]


def first_sources(records: Iterable[Attempt]) -> Mapping[str, str]:
    """Return the input file hashes that were recorded when a campaign began."""
    return next((record.sources for record in records if record.sources), {})


def _source_hash(path: str) -> str:
    """Hash a source. Attempts are published, so the hash must not confirm a guess at a secret in the file."""
    content = None if is_program(path) else read_file(Path(path), path, problems=[])
    return (content and concealed_hash(content)) or digest(path)
