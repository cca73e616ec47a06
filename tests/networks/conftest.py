"""Fixtures for trials of third-party networks: the CLI, and programs that may be missing."""

from __future__ import annotations

from collections.abc import Mapping

import pytest

from tests.networks import program_installer
from tests.system.conftest import CommandResult, run, scenario, trial  # noqa: F401 - for the tests here


def needs(name: str) -> pytest.MarkDecorator:
    """Skip the test, with installation instructions, if a program is missing."""
    return pytest.mark.skipif(
        program_installer.find(name) is None,
        reason=f"{name} is not there: python3 -m tests.networks build {name}",
    )


def verdicts(ended: CommandResult) -> Mapping[str, tuple[str, str]]:
    """Return each expectation's verdict and reason, by name."""
    return {e["name"]: (e["verdict"], e["reason"]) for e in ended.verdict["expectations"]}
