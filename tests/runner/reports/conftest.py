"""Fixtures with a fresh copy of the example run."""

import pytest

from tests.runner.reports.example_run import failed, judged, written


@pytest.fixture
def run():
    return written()


@pytest.fixture
def held():
    return judged()


@pytest.fixture
def violated():
    return failed()
