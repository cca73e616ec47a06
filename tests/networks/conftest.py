"""Fixtures for trials of third-party networks: the CLI, and programs that may be missing."""

from __future__ import annotations

from collections.abc import Mapping

import pytest

from tests.networks import program_installer
from tests.system.conftest import CommandResult, run, scenario, trial  # noqa: F401 - for the tests here


def needs(name: str) -> pytest.MarkDecorator:
    """Skips where a program is not there, and says how to get it."""
    return pytest.mark.skipif(
        program_installer.find(name) is None,
        reason=f"{name} is not there: python3 -m tests.networks build {name}",
    )


def verdicts(ended: CommandResult) -> Mapping[str, tuple[str, str]]:
    """What became of each expectation, and why, by its name."""
    return {e["name"]: (e["verdict"], e["reason"]) for e in ended.verdict["expectations"]}
