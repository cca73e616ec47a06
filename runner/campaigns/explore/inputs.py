"""Loads a search's candidate steps and its reset command."""

from __future__ import annotations

import shlex
from pathlib import Path

from runner import input_files
from runner.campaigns import network_reset
from runner.campaigns.errors import SetupError
from runner.campaigns.explore.search_space import SearchSpace, has_empty_choice, upgrades
from runner.campaigns.model import Reset
from runner.scenario import yaml_parser as text
from runner.scenario.model import Network


def load_space(faults: Path | None, steps: int, network: Network) -> SearchSpace:
    """Load the search space of steps. Raises SetupError if the file is invalid or empty."""
    file = faults or Path(__file__).parent / "faults.yaml"
    try:
        read = text.read(input_files.read_bytes(file, text.MAX_BYTES), str(file))
    except OSError as error:
        raise SetupError(f"{file}: cannot be read: {error.strerror}") from error
    if read.problems:
        raise SetupError("\n".join(map(str, read.problems)))
    if not isinstance(read.data, list) or not read.data or not all(isinstance(s, dict) for s in read.data):
        raise SetupError(f"{file}: a list of steps is expected, such as '- {{for: 5s, kill: {{pick: 1}}}}'")
    for index, step in enumerate(read.data):
        if has_empty_choice(step):
            raise SetupError(f"{file}:{read.where((index,)).line}: 'any' is empty: list at least one value")
    return SearchSpace(read.data if faults else [*read.data, *upgrades(network)], steps)


def parse_reset(command: str) -> Reset | None:
    """Parse the ``--reset`` command. Raises SetupError if it cannot be run."""
    try:
        words = tuple(shlex.split(command))
    except ValueError as error:
        raise SetupError(f"--reset: {error}: {command}") from error
    if not words:
        return None
    reset = Reset(words)
    if why := network_reset.missing(reset, "."):
        raise SetupError(f"--reset: {why}")
    return reset
