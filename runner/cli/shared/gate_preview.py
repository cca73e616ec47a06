"""What ``seatrial plan`` shows for a gate: its trials, the scenarios that it leaves out, and its duration."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import asdict
from pathlib import Path
from typing import Any

from faults.fields import Duration
from runner.campaigns.gate.gate_file import LoadedGate
from runner.campaigns.model import Gate, Series
from runner.cli.shared.plan_preview import make_plan
from runner.plan import descriptions
from runner.plan.model import Plan
from runner.plan.render.duration import SET_UP_S, expected_duration_s
from runner.records.gate_gaps import Gap, lines_to_add
from runner.reports.formatting import clean, count, format_duration, wrap
from runner.scenario.model import Step

_ASSUMPTIONS = f"if the network starts and stops in {SET_UP_S:.0f} s, and recovers from each fault at once"


def preview(loaded: LoadedGate, seed: int | None) -> dict[str, Any]:
    """Return the preview as JSON-compatible data. Its warnings include what this machine cannot inject."""
    gate = loaded.gate
    assert gate is not None
    plans = {name: make_plan(Path(one.file), one, seed) for name, one in loaded.scenarios.items()}
    trials = [_trial(gate, series, plans[series.name]) for series in gate.series]
    # One long trial runs beside the others, unless they take turns on an existing network.
    long_s = next((one["expected_s"] for one in trials if one["lasts_with_gate"]), 0)
    in_turn_s = sum(one["expected_s"] * one["trials"] for one in trials) - long_s
    return {
        "gate": gate.name,
        "candidate": gate.candidate.name if gate.candidate else "",
        "scenarios": trials,
        "left_out": dict(gate.left_out),
        "caveats": list(gate.caveats),
        "gaps": [asdict(gap) for gap in gate.gaps],
        "expected_s": max(in_turn_s, long_s),
        "least_s": long_s,
        "parallel": "auto" if gate.auto_jobs else gate.parallel,
    }


def _trial(gate: Gate, series: Series, plan: Plan) -> dict[str, Any]:
    return {
        "name": series.name,
        "file": series.file,
        "trials": series.times and series.times + gate.undisturbed,
        "steps": [{"name": step.name, "what": _describe(step, plan)} for step in plan.scenario.timeline],
        "expected_s": round(expected_duration_s(plan, brief=gate.brief)),
        "lasts_with_gate": series.is_long and not series.shares,
        "warnings": list(plan.warnings),
    }


def _describe(step: Step, plan: Plan) -> str:
    details = descriptions.describe_ranges(step.fault)
    if isinstance(step.lasting, Duration):
        details.append(f"for {descriptions.format_time(step.lasting.seconds(plan.scenario.network.units))}")
    elif step.lasting:
        details.append("for the rest of the run")
    return "; ".join(
        [descriptions.describe_fault(step.fault), *details, *descriptions.describe_modifiers(step)]
    )


def format_preview(data: Mapping[str, Any], width: int) -> Iterator[str]:
    """Yield the lines of a preview."""

    def item(text: str, indent: int) -> list[str]:
        return [" " * indent + line for line in wrap(text, width - indent, hanging="  ")]

    trials = count(sum(one["trials"] for one in data["scenarios"]), "trial")
    yield clean(
        f"{data['gate']}: {trials}" + (f" of version {data['candidate']}" if data["candidate"] else "")
    )
    yield from ("", "would run")
    for one in data["scenarios"]:
        times = f"{one['trials']} × " if one["trials"] > 1 else ""
        times = times if one["trials"] else "only to confirm a difference, "
        length = (
            "beside the others, for as long as they run and at least" if one["lasts_with_gate"] else "about"
        )
        yield from item(f"{one['name']} ({times}{length} {one['expected_s']} s)", 2)
        for step in one["steps"]:
            yield from item(f"{step['name']}: {step['what']}", 6)
        for warning in one["warnings"]:
            yield from item(f"! {warning}", 6)
    sections = {
        "would not run": [f"{name}: {reason}" for name, reason in data["left_out"].items()],
        "limits of a launch": data["caveats"],
        "the gate would stop before its first fault, with 'cannot tell'": [
            gap["text"] for gap in data["gaps"]
        ],
    }
    for title, texts in sections.items():
        yield from ("", title) if texts else ()
        yield from (line for text in texts for line in item(text, 2))
    if lines := lines_to_add(Gap(**gap) for gap in data["gaps"]):
        yield "  add this to the network file, merged with any such key that it has:"
        yield from (f"    {clean(line)}" for line in lines)
    parallel = {
        1: "",
        "auto": " The gate runs as many trials at once as fit on the machine, which divides that time.",
    }.get(
        data["parallel"], f" The gate runs up to {data['parallel']} trials at once, which divides that time."
    )
    if parallel and data["least_s"]:
        parallel += f" It takes at least {format_duration(data['least_s'])}."
    yield ""
    yield from item(
        f"expected time: {format_duration(data['expected_s'])} in all, {_ASSUMPTIONS}.{parallel}", 0
    )
