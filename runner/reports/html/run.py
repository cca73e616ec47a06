"""The HTML report of one run: the verdict, followed by the timeline and per-node details."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from typing import Any

from runner.judge.judge import index_of
from runner.judge.state.occurrences import Event
from runner.reports.formatting import count, format_duration, format_names, format_timestamp
from runner.reports.html.dot_plot import MAX_NAMES, dot_plots
from runner.reports.html.rendering import pack_data, render_page
from runner.reports.html.time_series import record
from runner.reports.html.timeline import BEFORE_S, Scale, rows
from runner.reports.html.workload_charts import COLUMNS, HEIGHT, workload_lanes, workload_row
from runner.reports.peer_summary import format_peer_comparison
from runner.reports.propagation_summary import propagation_note, propagation_rows
from runner.reports.run_summary import coverage_text, evidence_cells, format_recovery
from runner.scenario.model import Scenario

MAX_GROUPS = 24
TONES = {True: "held", False: "violated", None: "unknown"}
"""CSS classes for evidence that agrees, disagrees or was not measured."""


def render_run_report(
    scenario: Scenario, journal: Iterable[Event], verdict: Mapping[str, Any], folder: str
) -> str:
    """Render a run's report. ``journal`` is iterated more than once."""
    account, _ = index_of(journal)
    recording = record(scenario, journal, account)
    times = recording["times"]
    header = next(iter(journal), {})
    end = max([times[-1] if times else 1.0, *_fault_end_times(verdict)])
    scale = Scale(max(times[0] if times else 0.0, -BEFORE_S), max(end, 1.0))
    shown = rows(verdict, scale)
    worst = next((row for row in shown if row["tone"] in ("violated", "unknown")), None)
    first_fault = next((row for row in shown if row["is_fault"]), None)
    chosen = worst or first_fault
    recovery = verdict.get("recovery") or {}
    recoveries, ticks = dot_plots(_recoveries(verdict))
    return render_page(
        "run.html",
        name=str((verdict.get("scenario") or {}).get("name", "")),
        verdict=verdict,
        about=_metadata(scenario, header, verdict, times),
        nodes=len(recording["names"]),
        ticks=scale.ticks(),
        rows=shown,
        lanes=workload_lanes(account.loads, account.start, scale),
        lane_size=(COLUMNS, int(HEIGHT)),
        loads=[workload_row(name, load) for name, load in (verdict.get("workload") or {}).items()],
        start=scale.start_s,
        end=scale.end_s,
        moment=chosen["at"] if chosen else 0,
        recording_graph=recording["graph"],
        expectations=[_expectation(e) for e in verdict.get("expectations", ())],
        spreads=recoveries,
        recovery_ticks=ticks,
        recovery={k: format_recovery(recovery.get(k)) for k in ("faulted", "bystanders")},
        faults=[_fault(f) for f in verdict.get("faults", ())],
        propagation_rows=propagation_rows,
        propagation_note=propagation_note,
        peer_summary=format_peer_comparison,
        duration=format_duration,
        folder=folder,
        recording=pack_data(recording),
    )


def _fault_end_times(verdict: Mapping[str, Any]) -> list[float]:
    spans = [s for f in verdict.get("faults", ()) for s in f["intervals"]]
    return [s[key] for s in spans for key in ("ended_s", "healed_s") if s.get(key) is not None]


def _metadata(
    scenario: Scenario, header: Event, verdict: Mapping[str, Any], times: Sequence[float]
) -> list[tuple[str, str]]:
    programs = sorted({str(v) for v in (verdict.get("versions") or {}).values()})
    found = {
        "run": verdict.get("run"),
        "started": str(header.get("wall") or "")[:19].replace("T", " ") + " UTC"
        if header.get("wall")
        else "",
        "duration": format_duration(times[-1] - times[0]) if times else "",
        "network": f"{count(len(header.get('nodes', ())), 'node')}, {scenario.network.driver}",
        "seed": verdict.get("seed"),
        "seatrial": verdict.get("seatrial"),
        "programs": ", ".join(programs),
        "samples": f"every {format_duration(verdict['sampled_s'])}" if verdict.get("sampled_s") else "",
    }
    return [(what, str(said)) for what, said in found.items() if said not in (None, "")]


def _expectation(one: Mapping[str, Any]) -> dict[str, Any]:
    nodes = one.get("nodes") or {}
    groups: dict[tuple[str, str], list[str]] = {}
    for name, said in nodes.items():
        groups.setdefault((said["verdict"], said["reason"]), []).append(name)
    order = sorted(groups, key=lambda g: (("violated", "unknown", "held").index(g[0]), -len(groups[g])))
    return {
        "name": one["name"],
        "verdict": one["verdict"],
        "coverage": coverage_text(one),
        "caveats": one.get("caveats", ()),
        "remedy": one.get("remedy", ""),
        "recovered": format_duration(one.get("recovery_s")),
        "within": format_duration(one.get("within_s")),
        "reason": one.get("reason", ""),
        "nodes": count(len(nodes), "node"),
        "groups": [
            {"verdict": g[0], "reason": g[1], "names": format_names(groups[g], MAX_NAMES)}
            for g in order[:MAX_GROUPS]
        ],
    }


def _recoveries(verdict: Mapping[str, Any]) -> dict[str, dict[tuple[float, str], list[str]]]:
    """Group nodes by recovery time for each ``after`` expectation, marking the faulted nodes."""
    hit = {f["name"]: set(f.get("targets", ())) for f in verdict.get("faults", ())}
    everybody = set().union(*hit.values())
    found: dict[str, dict[tuple[float, str], list[str]]] = {}
    for one in verdict.get("expectations", ()):
        for name, said in (one.get("nodes") or {}).items() if one["phase"] == "after" else ():
            if said.get("recovery_s") is not None:
                kind = "hit" if name in hit.get(one.get("of", ""), everybody) else ""
                key = round(said["recovery_s"], 1), kind
                found.setdefault(one["name"], {}).setdefault(key, []).append(name)
    return found


def _fault(one: Mapping[str, Any]) -> dict[str, Any]:
    spans = one.get("intervals") or ()
    force, gone = evidence_cells(one)
    proved = one.get("effective") is True and one.get("healed") is not False
    wrong = one.get("effective") is False or one.get("healed") is False
    return {
        "name": one["name"],
        "kind": one["kind"] + (f", {len(spans)} times" if len(spans) > 1 else ""),
        "hit": format_names(one.get("targets", ()), MAX_NAMES),
        "force": force[0],
        "gone": gone[0],
        "tone": "held" if proved else "violated" if wrong else "unknown",
        "reason": one.get("reason") or "",
        "evidence": [_evidence(e) for e in one.get("evidence", ())],
        "measurements": count(len(one.get("evidence", ())), "measurement"),
    }


def _evidence(item: Mapping[str, Any]) -> dict[str, Any]:
    agrees = item.get("agrees")
    return {
        **{k: str(item.get(k, "")) for k in ("what", "expected", "seen")},
        "tone": TONES[agrees],
        "word": {True: "as expected", False: "mismatch", None: "not measured"}[agrees],
        "when": "" if item.get("at_s") is None else f" at {format_timestamp(item['at_s'])}",
    }
