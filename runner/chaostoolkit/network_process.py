"""The subprocess that runs an experiment's network: ``python -m runner.chaostoolkit.network_process``.

It reads the scenario from stdin as one JSON line and starts a run that is driven through the control socket.
Any further input is a stop reason. EOF means that Chaos Toolkit has finished or died, so the network is
healed and torn down. The process has its own session, so only Chaos Toolkit receives Ctrl-C.
``NetworkProcess`` is the parent's handle to it.
"""

from __future__ import annotations

import contextlib
import json
import os
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Mapping
from pathlib import Path
from typing import Any

import runner
from runner.engine.control.client import ControlError, is_listening, request
from runner.records.exit_codes import BAD_INPUT

POLL_INTERVAL_S = 0.05
FINISH_WITHIN_S = 60.0
END_WITHIN_S = 120.0
"""The teardown timeout, sized for the slowest case, a Kubernetes cluster."""
GONE = "Chaos Toolkit has ended"


class NetworkProcess:
    """The parent's handle to the network subprocess."""

    def __init__(self, scenario: Mapping[str, Any], out: str) -> None:
        self._said = tempfile.TemporaryFile()  # noqa: SIM115 - it lives as long as the program
        root = str(Path(runner.__file__).parents[1])
        path = os.pathsep.join([root, *filter(None, [os.environ.get("PYTHONPATH")])])
        self._process = subprocess.Popen(
            [sys.executable, "-P", "-m", "runner.chaostoolkit.network_process"],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=self._said,
            env={**os.environ, "PYTHONPATH": path},
            start_new_session=True,
        )
        self.run = Path()
        self.over: Mapping[str, Any] = {}
        """The run's outcome: exit code, verdict, reasons and errors."""
        threading.Thread(target=self._listen, daemon=True).start()
        assert self._process.stdin is not None
        self._stdin = self._process.stdin
        with contextlib.suppress(BrokenPipeError):
            self._stdin.write(json.dumps({"scenario": scenario, "out": out}).encode() + b"\n")
            self._stdin.flush()

    def _listen(self) -> None:
        assert self._process.stdout is not None
        for line in self._process.stdout:
            told = json.loads(line)
            if "run" in told:
                self.run = Path(told["run"])
            self.over = told.get("over", self.over)

    @property
    def exit_reason(self) -> str:
        """The reason that the subprocess ended; empty while it is running."""
        if self._process.poll() is None and not self.over:
            return ""
        problems = [str(p) for p in self.over.get("problems", ())]
        return (
            "; ".join([str(self.over.get("message") or ""), *problems]).strip("; ") or self._last_error_line()
        )

    def _last_error_line(self) -> str:
        self._said.seek(0)
        said = self._said.read().decode(errors="replace").strip().splitlines()
        return said[-1] if said else "the process that runs the network exited"

    def await_steady(self) -> str:
        """Wait for the steady state; return an error message, or an empty string on success."""
        while not (self.run.name and is_listening(self.run)):
            if self._process.poll() is not None:
                self._process.wait()
                return self.exit_reason
            time.sleep(POLL_INTERVAL_S)
        try:
            request(self.run, {"do": "steady"}, within_s=None)
        except ControlError as error:
            return self.exit_reason or str(error)
        return ""

    def finish(self, why: str = "", **more: Any) -> None:
        """Heal and judge the run, but keep its network up. Repeated calls are safe.

        ``why`` is the reason for ending early, if any. ``more`` holds additional inputs to the verdict.
        """
        with contextlib.suppress(ControlError):
            request(self.run, {"do": "finish", "why": why, **more}, within_s=FINISH_WITHIN_S)

    def close(self, why: str = "") -> Mapping[str, Any]:
        """Tear down the network, killing the subprocess if necessary, and return the outcome.

        ``why`` is passed as the stop reason if the network is still starting.
        """
        try:
            request(self.run, {"do": "down"})
            self._process.wait(END_WITHIN_S)
        except ControlError:
            with contextlib.suppress(OSError):
                self._stdin.write(why.encode())
        except subprocess.TimeoutExpired:
            pass
        finally:  # EOF makes the subprocess exit even if this wait is interrupted
            with contextlib.suppress(BrokenPipeError):
                self._stdin.close()
        try:
            self._process.wait(END_WITHIN_S)
        except subprocess.TimeoutExpired:
            self._process.kill()  # the agent heals by itself
            self._process.wait()
        return self.over


def main() -> None:
    """Run the network until Chaos Toolkit stops it or exits."""
    from runner.engine.stop_signals import Stop

    sys.stdout = sys.stderr  # keep stray output out of the protocol
    given = json.loads(sys.stdin.readline())
    stop = Stop()
    threading.Thread(target=_follow, args=(stop,), daemon=True).start()
    _emit(over=_run_scenario(given["scenario"], Path(given["out"]), stop))


def _follow(stop: Any) -> None:
    stop.ask(sys.stdin.read() or GONE)


def _run_scenario(document: Mapping[str, Any], out: Path, stop: Any) -> dict[str, Any]:
    """Run the scenario and return its outcome."""
    from runner.engine.run import RunOptions, run_scenario
    from runner.networks import drivers
    from runner.networks.base import NetworkError
    from runner.records.journal import JournalError
    from runner.records.run_directory import DirectoryError
    from runner.scenario import load

    def listen(event: Mapping[str, Any]) -> None:
        if event["event"] == "run":
            _emit(run=str((out / event["run"]).absolute()))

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
    }


def _emit(**what: Any) -> None:
    with contextlib.suppress(BrokenPipeError):
        print(json.dumps(what), file=sys.__stdout__, flush=True)


if __name__ == "__main__":
    main()
