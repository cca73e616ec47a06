"""A signal ends a search with a summary, also while no trial is running."""

import signal

import pytest

from runner.api import searches
from runner.api.errors import CampaignInterrupt
from runner.campaigns.explore.search import Search
from runner.campaigns.trials.trial_processes import Processes


@pytest.fixture(params=[signal.SIGTERM, signal.SIGINT], ids=["SIGTERM", "SIGINT"])
def send_signal(request):
    """Return a function that signals this process. The test fails if the search does not handle that."""
    previous = signal.signal(request.param, lambda *_: pytest.fail("the signal was not handled"))
    yield lambda: signal.raise_signal(request.param)
    signal.signal(request.param, previous)


@pytest.mark.parametrize("during_clean_up", [False, True])
def test_signal_between_trials_ends_the_search(tmp_path, monkeypatch, send_signal, during_clean_up):
    next_failure = Search._next_failure

    def signal_first(search, *arguments):
        if during_clean_up:  # the previous trials' results have been examined
            with search.processes():
                send_signal()
        else:
            send_signal()
        return next_failure(search, *arguments)

    monkeypatch.setattr(Search, "_next_failure", signal_first)
    monkeypatch.setattr(Processes, "submit", lambda *_: pytest.fail("a trial started after the signal"))
    monkeypatch.setattr(searches, "SIMULATIONS", 0)
    with pytest.raises(CampaignInterrupt) as interrupt:
        searches.explore("scenarios/devnet/explore.yaml", out=tmp_path, progress=False)
    result = interrupt.value.result
    assert (result.exit_code, result.data["trials"]) == (4, 0)
    assert str(result.folder) in str(result)
