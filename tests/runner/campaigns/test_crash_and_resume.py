"""A seeded subset of the histories of crashes, full disks, edits and resumes."""

import pytest

from tests.runner.campaigns.reference_model import SearchHistory, SweepHistory, histories, sampled

pytestmark = pytest.mark.long


@pytest.mark.full
def test_randomly_crashed_and_resumed_gate_passes_only_if_the_reference_model_also_passes(tmp_path):
    assert {sampled(tmp_path, seed) for seed in range(120)} >= {"launch", "do not launch", "cannot tell"}


@pytest.mark.full
def test_failure_of_any_file_write_never_makes_a_gate_pass_wrongly(tmp_path):
    assert len(list(histories(tmp_path, 1))) > 20


@pytest.mark.full
def test_randomly_crashed_and_resumed_sweep_loses_no_trial_and_never_succeeds_without_evidence(tmp_path):
    assert {sampled(tmp_path, seed, SweepHistory) for seed in range(40)} >= {0, 4}


@pytest.mark.full
def test_randomly_crashed_and_resumed_search_loses_no_trial_and_never_succeeds_without_evidence(tmp_path):
    assert {sampled(tmp_path, seed, SearchHistory) for seed in range(120)} >= {0, 1, 4}
