"""Turns the engine's outcome into a trial's result and reports."""

from __future__ import annotations

import json
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import TYPE_CHECKING, Any

from runner.records.verdict_file import read_verdict
from runner.reports.formatting import clean

if TYPE_CHECKING:
    from runner.engine.run import Outcome
    from runner.scenario.model import Scenario

Warn = Callable[[str], None]


@dataclass(frozen=True)
class TrialResult:
    """A finished trial. ``label`` names it in tables; ``verdict`` is the content of verdict.json."""

    label: str
    exit_code: int
    verdict: dict[str, Any] | None
    directory: Path | None
    message: str = ""
    interrupted: bool = False
    unsupported: Mapping[str, str] = field(default_factory=dict)


def placeholder_verdict(done: TrialResult) -> dict[str, Any]:
    """Return an inconclusive placeholder for a trial without a verdict, so that it cannot pass."""
    return {
        "scenario": {"name": Path(done.label).stem},
        "verdict": "inconclusive",
        "exit_code": done.exit_code,
        "reasons": [done.message or "the trial produced no verdict"],
        **({"unsupported": done.unsupported} if done.unsupported else {}),
    }


def complete_trial(label: str, scenario: Scenario, outcome: Outcome, *, warn: Warn) -> TrialResult:
    """Write the reports of a trial that has ended, and return its result."""
    if outcome.directory is None:
        return TrialResult(
            label,
            outcome.exit_code,
            verdict=None,
            directory=None,
            message=outcome.message,
            unsupported=outcome.unsupported,
        )
    verdict = read_verdict(outcome.directory)
    events: list[dict[str, Any]] = []
    if verdict is None and outcome.verdict is not None:  # the run directory was lost meanwhile
        verdict = {**outcome.verdict.to_json(), "exit_code": outcome.exit_code}
    elif verdict is not None:
        verdict["exit_code"] = outcome.exit_code  # includes problems found during teardown
        events = _write_reports(outcome.directory, scenario, verdict, warn)
    interrupted = any(e["event"] == "end" and e.get("why") == "interrupt" for e in events)
    return TrialResult(label, outcome.exit_code, verdict, outcome.directory, outcome.message, interrupted)


def _write_reports(
    directory: Path, scenario: Scenario, verdict: dict[str, Any], warn: Warn
) -> list[dict[str, Any]]:
    """Write the HTML, JUnit, SVG and Chaos Toolkit reports; return the run's events.

    A failure only warns, so the verdict is not lost.
    """
    from runner.chaostoolkit.journal import journal
    from runner.records.journal import Reader
    from runner.reports.html import FILE
    from runner.reports.html.run import render_run_report
    from runner.reports.junit import junit
    from runner.reports.run_chart import render_run_chart

    events: list[dict[str, Any]] = []
    try:
        events = list(Reader(directory / "journal.jsonl"))
        xml = junit([verdict], took_s=[duration_s(events)], folders=[directory])
        (directory / "junit.xml").write_text(xml, encoding="utf-8")
        (directory / "picture.svg").write_text(render_run_chart(events, verdict), encoding="utf-8")
        text = json.dumps(journal(scenario, events, verdict), indent=2, ensure_ascii=False)
        (directory / "chaostoolkit-journal.json").write_text(text + "\n", encoding="utf-8")
        page = render_run_report(scenario, events, verdict, str(directory))
        (directory / FILE).write_text(page, encoding="utf-8")
    except Exception as error:
        warn(f"a report could not be written: {clean(str(error))}")
    return events


def duration_s(events: list[dict[str, Any]]) -> float:
    """Return a run's duration in seconds."""
    return float(events[-1]["t"]) if events else 0.0
