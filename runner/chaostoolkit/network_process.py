"""The subprocess that runs an experiment's network, which is driven through the control socket."""

from __future__ import annotations

import runpy
from collections.abc import Mapping
from typing import Any

from runner.engine.control.client import TIMEOUT_S, ControlError
from runner.engine.control.run_process import RunProcess
from runner.engine.run import RunOptions
from runner.engine.trial_request import CHILD, TrialRequest

END_WITHIN_S = 120.0
"""The teardown timeout, sized for the slowest case, a Kubernetes cluster."""
GONE = "Chaos Toolkit has ended"


class NetworkProcess(RunProcess):
    """The parent's handle to the network subprocess."""

    def __init__(self, scenario: Mapping[str, Any], out: str) -> None:
        # With ``led``, this process starts the timeline and ends the run, through the control socket.
        # ``allow_exec`` adds no risk: 'chaos run' already executes arbitrary code from the same experiment.
        options = RunOptions(keep="always", led=True, allow_exec=True)
        trial = TrialRequest(scenario, out, options, label="the experiment", reports=False)
        # ``orphaned`` is the reason that the run gives for stopping if this process exits first.
        super().__init__(CHILD, {**trial.to_json(), "orphaned": GONE})

    def close(self, why: str = "") -> Mapping[str, Any]:
        """Tear down the network, killing the subprocess if necessary, and return the outcome.

        ``why`` is passed as the stop reason if the network is still starting.
        """
        try:
            self.ask("down", within_s=TIMEOUT_S)
            self.wait(END_WITHIN_S)
        except ControlError:
            pass
        finally:  # the subprocess must exit even if this wait is interrupted
            self.stop(why)
        if not self.wait(END_WITHIN_S):
            self._process.kill()  # the agent heals by itself
            self._process.wait()
        return self.outcome


def main() -> None:
    """Run a trial's process."""
    runpy.run_module(CHILD, run_name="__main__")
