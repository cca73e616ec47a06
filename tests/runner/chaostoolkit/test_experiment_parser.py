"""Parsing of experiment files."""

import pytest

from runner.chaostoolkit.translation.experiment_parser import ExperimentError, parse


@pytest.mark.parametrize("file", ["x.json", "x.yaml"])
def test_experiment_is_rejected_if_the_empty_string_appears_twice_as_a_key(file):
    assert parse(b'{"method": [], "": 1}', file)[""] == 1
    with pytest.raises(ExperimentError):
        parse(b'{"method": [], "": 1, "": 2}', file)
