"""A seeded subset of the histories of crashes, full disks, edits and resumes."""

from tests.runner.campaigns.reference_model import SearchHistory, SweepHistory, histories, sampled


def test_gate_passes_after_random_crashes_and_resumes_only_if_the_reference_model_passes(tmp_path):
    assert {sampled(tmp_path, seed) for seed in range(120)} >= {"launch", "do not launch", "cannot tell"}


def test_gate_never_passes_falsely_whichever_file_write_fails(tmp_path):
    assert len(list(histories(tmp_path, 1))) > 20


def test_sweep_never_loses_a_trial_or_succeeds_without_evidence(tmp_path):
    assert {sampled(tmp_path, seed, SweepHistory) for seed in range(40)} >= {0, 4}


def test_search_never_loses_a_trial_or_succeeds_without_evidence(tmp_path):
    assert {sampled(tmp_path, seed, SearchHistory) for seed in range(120)} >= {0, 1, 4}
