"""The subprocess that runs an experiment's network: ``python -m runner.chaostoolkit.network_process``.

The run is driven through the control socket. ``NetworkProcess`` is the parent's handle to it.
"""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path
from typing import Any

from runner.engine.control.client import ControlError, request
from runner.engine.control.run_process import RunProcess, emit, serve
from runner.records.exit_codes import BAD_INPUT

END_WITHIN_S = 120.0
"""The teardown timeout, sized for the slowest case, a Kubernetes cluster."""
GONE = "Chaos Toolkit has ended"


class NetworkProcess(RunProcess):
    """The parent's handle to the network subprocess."""

    def __init__(self, scenario: Mapping[str, Any], out: str) -> None:
        super().__init__("runner.chaostoolkit.network_process", {"scenario": scenario, "out": out})

    def close(self, why: str = "") -> Mapping[str, Any]:
        """Tear down the network, killing the subprocess if necessary, and return the outcome.

        ``why`` is passed as the stop reason if the network is still starting.
        """
        try:
            request(self.run, {"do": "down"})
            self.wait(END_WITHIN_S)
        except ControlError:
            pass
        finally:  # the subprocess must exit even if this wait is interrupted
            self.stop(why)
        if not self.wait(END_WITHIN_S):
            self._process.kill()  # the agent heals by itself
            self._process.wait()
        return self.over


def main() -> None:
    """Run the network until Chaos Toolkit stops it or exits."""
    serve(lambda task, stop: _run_scenario(task["scenario"], Path(task["out"]), stop), orphaned=GONE)


def _run_scenario(document: Mapping[str, Any], out: Path, stop: Any) -> dict[str, Any]:
    """Run the scenario and return its outcome."""
    from runner.engine.run import RunOptions, run_scenario
    from runner.judge.outcome import fault_summary
    from runner.networks import drivers
    from runner.networks.base import NetworkError
    from runner.records.journal import JournalError
    from runner.records.run_directory import DirectoryError
    from runner.scenario import load

    def listen(event: Mapping[str, Any]) -> None:
        if event["event"] == "run":
            emit(run=str((out / event["run"]).absolute()))

    try:
        loaded = load(document, file="the experiment", survey=drivers.survey)
        if loaded.scenario is None:
            return {"exit_code": BAD_INPUT, "problems": [p.message for p in loaded.problems]}
        # 'chaos run' already executes arbitrary code from the same experiment.
        options = RunOptions(keep="always", led=True, allow_exec=True)
        outcome = run_scenario(loaded.scenario, out=out, options=options, listener=listen, stop=stop)
    except (NetworkError, DirectoryError, JournalError) as error:
        return {"exit_code": BAD_INPUT, "message": str(error)}
    verdict = outcome.verdict
    return {
        "exit_code": outcome.exit_code,
        "message": outcome.message,
        "problems": list(outcome.problems),
        "verdict": verdict.verdict if verdict else None,
        "reasons": list(verdict.reasons) if verdict else [],
        **({"faults": fault_summary(verdict.faults)} if verdict and not verdict.expectations else {}),
    }


if __name__ == "__main__":
    main()
