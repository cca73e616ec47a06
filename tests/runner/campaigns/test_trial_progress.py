"""A gate names the latest step of each running trial, from journals that are still being written."""

from runner.campaigns.model import GateTrial
from runner.campaigns.trials.trial_progress import EVERY_S, TrialProgress


def test_a_step_is_shown_once_its_line_is_complete_and_a_report_is_due(tmp_path):
    progress, runs = TrialProgress(), {GateTrial("crashes", 1): tmp_path}
    assert "crashes" in progress.line(EVERY_S, runs)
    text = '{"event":"step","step":"upgrade"}\n{"event":"step","step":"blackout"}'
    (tmp_path / "journal.jsonl").write_text(text)
    assert not progress.line(EVERY_S + 1, runs)
    assert "(upgrade)" in progress.line(2 * EVERY_S, runs)
    (tmp_path / "journal.jsonl").write_text(text + "\n")
    assert "(blackout)" in progress.line(3 * EVERY_S, runs)


def test_what_the_steady_state_awaits_is_shown_until_it_is_reached(tmp_path):
    progress, runs = TrialProgress(), {GateTrial("crashes", 1): tmp_path}
    text = '{"event":"progress","awaited":"n1 is silent"}\n{"event":"progress","text":"other"}\n'
    (tmp_path / "journal.jsonl").write_text(text)
    assert progress.line(EVERY_S, runs).endswith("n1 is silent")
    (tmp_path / "journal.jsonl").write_text(text + '{"event":"steady"}\n')
    assert progress.line(2 * EVERY_S, runs).endswith("(steady)")


def test_a_watch_replaces_the_last_step(tmp_path):
    text = '{"event":"step","step":"reconnects"}\n{"event":"progress","awaited":"the gate"}\n'
    (tmp_path / "journal.jsonl").write_text(text)
    assert "(watching)" in TrialProgress().line(EVERY_S, {GateTrial("long", 1): tmp_path})
