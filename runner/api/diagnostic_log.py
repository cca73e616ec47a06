"""``--verbose``: writes ``logs/diagnostic.log``, a readable trace of what the runner did."""

from __future__ import annotations

import json
import logging
import platform
import sys
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any

import runner
from runner.api.output import note
from runner.records.run_directory import RunDirectory
from runner.redaction import redact
from runner.reports.expectation_status import ExpectationStatus
from runner.reports.formatting import clean, truncate
from runner.scenario.model import Scenario

FILE = "diagnostic.log"
_MAX_LINE = 2000
_log = logging.getLogger("seatrial")


class _RunLog(logging.Handler):
    """Appends redacted lines to a file, and holds them back until the run directory exists."""

    def __init__(self) -> None:
        super().__init__()
        self.setFormatter(logging.Formatter("%(asctime)s %(message)s"))
        self.path: Path | None = None
        self.unwritten: list[str] = []

    def emit(self, record: logging.LogRecord) -> None:
        """Redact and queue a record, then write all queued lines if the file's path is known."""
        text = redact(self.format(record))
        lines = text.splitlines() if record.exc_info else [text]  # only a traceback keeps its line breaks
        self.unwritten += [truncate(clean(line), _MAX_LINE) + "\n" for line in lines]
        if self.path is not None:
            lines, self.unwritten = self.unwritten, []
            # Opened each time, because teardown may replace the file. A full disk must not fail the trial.
            with suppress(OSError), self.path.open("a", encoding="utf-8", errors="replace") as file:
                file.writelines(lines)


@contextmanager
def diagnostic_log(scenario: Scenario, out: Path) -> Iterator[Callable[[Mapping[str, Any]], None]]:
    """Log one trial, and yield the listener for its events. Without a run directory, log to stderr."""
    handler, status, previous_level = _RunLog(), ExpectationStatus(scenario), _log.level
    logged: set[tuple[str, str, str]] = set()

    def on_event(event: Mapping[str, Any]) -> None:
        nonlocal logged
        if event["event"] == "run":
            handler.path = RunDirectory(out / event["run"]).logs / FILE
        _log_event(event)
        # Log an expectation's status only when it has changed.
        if snapshot := status.feed(event):
            rows = {(row["name"], row["answer"], row["reason"]) for row in snapshot["expectations"]}
            for row in sorted(rows - logged):
                _log.debug("expectation '%s' at this sample: %s: %s", *row)
            logged = rows

    _log.addHandler(handler)
    _log.setLevel(logging.DEBUG)
    _log.info("seatrial %s, Python %s, %s", runner.__version__, sys.version.split()[0], platform.platform())
    _log.info("scenario %s, driver %s", scenario.file, scenario.network.driver)
    try:
        yield on_event
    except Exception:
        _log.exception("the trial failed")
        raise
    finally:
        _log.removeHandler(handler)
        _log.setLevel(previous_level)
        if handler.path is not None and handler.path.exists():
            note(f"diagnostic log: {handler.path}")
        for line in handler.unwritten:
            note(line.rstrip())


def _log_event(event: Mapping[str, Any]) -> None:
    """Log a journal event. Of a sample, log only the nodes whose queries failed."""
    if event["event"] != "sample":
        fields = {key: value for key, value in event.items() if key not in ("t", "wall", "event")}
        _log.debug("event %s at %.3f s: %s", event["event"], event["t"], json.dumps(fields, default=str))
        return
    for node, entry in event["nodes"].items():
        if entry.get("why"):
            _log.debug("observer of %s: %s", node, entry.get("fact_errors") or entry["why"])
