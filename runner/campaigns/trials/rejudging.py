"""Judges a finished trial with other waivers than it ran with. Its files stay as they are.

Waivers also steer the engine: when a trial ends, what its recoveries wait for, and what it records. So a new
verdict counts only as far as the journal supports it. Otherwise the trial is *missing*, and runs again.
"""

from __future__ import annotations

import json
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from functools import lru_cache
from math import inf
from pathlib import Path
from typing import Any

from runner.campaigns.trials.never_rule import stored_scenario
from runner.campaigns.trials.symptoms import damage_in
from runner.campaigns.trials.waiver_changes import WaiverSections
from runner.engine.interim_read_back import preceded_steps
from runner.evidence.decision import panics
from runner.evidence.decision.waived_steps import OVERLAP_S
from runner.input_files import read_bytes
from runner.judge.blind_spots.analysis import with_blind_spots
from runner.judge.judge import index_of, judge
from runner.networks.protocol import Waiver
from runner.records.journal import JournalError, Reader
from runner.records.run_directory import RunDirectory
from runner.records.standard_checks import AppliedWaiver
from runner.records.verdict import Verdict
from runner.scenario.checks.waivers import dated_waivers, is_named, waivers_of
from runner.scenario.document import yaml_parser
from runner.scenario.model import Scenario
from runner.state.index import JournalIndex
from runner.state.occurrences import Event
from runner.workload.losses import duplicates, missing

UNREADABLE = (OSError, ValueError, LookupError, TypeError, RecursionError, JournalError)
"""What reading or judging a damaged run raises."""
_UNRECORDED = "it did not record what the changed waivers need"


@dataclass(frozen=True)
class Judgement:
    """A trial's verdict under other waivers. ``lacks`` is why the trial is missing, if it is."""

    scenario: Scenario
    verdict: Verdict
    lacks: str = ""


def amended_scenario(stored: bytes, sections: WaiverSections) -> bytes:
    """Return a run's ``scenario.yaml`` with these sections. Raises one of ``UNREADABLE``."""
    data = yaml_parser.read(stored, "scenario.yaml").data
    if WaiverSections.of(data) == sections:
        return stored
    for section, key, value in (
        (data["network"], "waive", sections.waive),
        (data, "expect", sections.expect),
    ):
        section.pop(key, None)
        section.update({key: value} if value else {})
    return json.dumps(data, ensure_ascii=False).encode()


def is_concerned(stored: bytes, amended: bytes) -> bool:
    """Return whether two forms of a scenario differ in what they check. Raises ValueError."""
    if stored == amended:
        return False
    before, after = stored_scenario(stored), stored_scenario(amended)
    return (waivers_of(before), before.resolved.get("expect")) != (
        waivers_of(after),
        after.resolved.get("expect"),
    )


def only_adds(stored: bytes, amended: bytes) -> bool:
    """Return whether a scenario has kept all its waivers. Raises one of ``UNREADABLE``."""
    before, after = (
        WaiverSections.of(yaml_parser.read(text, "scenario.yaml").data) for text in (stored, amended)
    )
    return all(waiver in after.waive for waiver in before.waive)


def judge_again(folder: Path, amended: bytes, original: Verdict | None) -> Judgement:
    """Judge a run by the ``amended`` scenario. Raises one of ``UNREADABLE``.

    ``original`` is its stored verdict, if it has one. A failure in it must still follow from the journal, or
    a journal that lost its end would pass for one that a waiver covers.
    """
    run = RunDirectory(folder)
    before, after = _runnable(read_bytes(run.scenario)), _runnable(amended)
    if (
        original
        and _failures(original)
        and _failures(original) - _failures(_judged(run, read_bytes(run.scenario))[0])
    ):
        raise ValueError("the journal no longer shows the trial's failure")
    verdict, is_assumed = _judged(run, amended)
    if original is None:
        return Judgement(after, verdict)
    if original.blind_spot_analysis == "complete" and not is_assumed:
        verdict = with_blind_spots(verdict, after, Reader(run.journal), requested=True)
    has_removal = bool(_scopes(before) - _scopes(after))
    return Judgement(
        after, verdict, _lacks(original, verdict, is_assumed=is_assumed, has_removal=has_removal)
    )


def preview(folder: Path, scenario: bytes, waivers: Sequence[Any]) -> Verdict:
    """Return the verdict that further ``waivers`` would give a run. Raises one of ``UNREADABLE``."""
    own = WaiverSections.of(yaml_parser.read(scenario, "scenario.yaml").data)
    amended = amended_scenario(scenario, replace(own, waive=[*own.waive, *waivers]))
    _runnable(amended)
    return _judged(RunDirectory(folder), amended)[0]


def _runnable(text: bytes) -> Scenario:
    scenario = stored_scenario(text)
    if scenario.unavailable:
        raise ValueError(scenario.unavailable[0])
    return scenario


def _scopes(scenario: Scenario) -> set[AppliedWaiver]:
    return {replace(waiver, reason="") for waiver in waivers_of(scenario)}


def _failures(verdict: Verdict) -> set[str]:
    violated = (one.name for one in verdict.expectations if one.verdict == "violated")
    return {*violated, *(one.kind for one in damage_in(verdict))}


def _lacks(original: Verdict, verdict: Verdict, *, is_assumed: bool, has_removal: bool) -> str:
    """Return what keeps a new verdict from counting, apart from the way in which its run ended."""
    if verdict.verdict == "violated":
        return ""
    if is_assumed:
        return _UNRECORDED
    if has_removal and verdict.verdict == "held":
        # No step waited for a waived check, and the agents did not report the lines that were waived.
        return "it ran with a waiver that is now removed"
    if verdict.verdict == "inconclusive":
        # A trial that is inconclusive for the same reasons as before still uses the gate's allowance.
        is_same = original.verdict == "inconclusive" and _open_results(original) <= _open_results(verdict)
        return "" if is_same else "its journal does not show that the remaining checks held"
    unchecked, earlier = (
        {(one.check, one.cause, one.fact) for one in own.not_checked} for own in (verdict, original)
    )
    # A network that is kept for its failure is not stopped.
    is_unstopped = original.verdict != "held" and any(cause == "never_stopped" for _, cause, _ in unchecked)
    dropped, dropped_earlier = (
        {(one.check, one.fact, one.reason.partition(" (")[0]) for one in own.switched_off}
        for own in (verdict, original)
    )  # earlier releases did not add the node's message in parentheses
    is_switched_off = dropped - dropped_earlier
    return _UNRECORDED if unchecked - earlier or is_unstopped or is_switched_off else ""


def _open_results(verdict: Verdict) -> set[str]:
    return {*verdict.gaps, *(one.name for one in verdict.expectations if one.verdict != "held")}


def _judged(run: RunDirectory, amended: bytes) -> tuple[Verdict, bool]:
    """Return a run's verdict, and whether it assumes that a waiver covers what only a repeat can place."""
    files = (file for file in run.path.glob(f"{run.journal.name}*"))
    stamp = tuple((stat.st_ino, stat.st_size, stat.st_ctime_ns) for stat in map(Path.stat, files))
    return _judged_once(run.path, read_bytes(run.scenario), amended, stamp)


@lru_cache(maxsize=256)
def _judged_once(folder: Path, stored: bytes, amended: bytes, stamp: object) -> tuple[Verdict, bool]:
    """A resume derives its gate's state several times. ``stamp`` changes with the journal."""
    before, after = stored_scenario(stored), stored_scenario(amended)
    journal: Iterable[Event] = Reader(RunDirectory(folder).journal)
    is_assumed = False
    if lines := {one.line for one in waivers_of(after)} - {one.line for one in waivers_of(before)} - {""}:
        events = list(journal)
        journal = list(_without_lines(events, lines))
        is_assumed = journal != events
    verdict = judge(after, journal)
    if nodes := _spared_final_stops(verdict, before, after):
        events = list(journal)
        journal = list(_without_final_stop(events, nodes))
        if journal != events:
            verdict, is_assumed = judge(after, journal), True
    if verdict.verdict == "violated" and preceded_steps(after) - preceded_steps(before):
        index, _ = index_of(journal)
        if checks := [
            check for check in ("nothing_lost", "nothing_twice") if _is_undated(check, after, index)
        ]:
            whole = (Waiver(check=check, reason="only a repeat can date the damage") for check in checks)
            lenient = judge(replace(after, waive=(*after.waive, *whole)), journal)
            if lenient.verdict != "violated":
                return lenient, True
    return verdict, is_assumed


def _without_lines(events: Iterable[Event], lines: set[str]) -> Iterator[Event]:
    """Leave out the crash reports that waivers now allow, as the agents would have.

    An event quotes only the first line of a batch, so it may stand for other lines too.
    """
    for event in events:
        text = str(event.get("text", ""))
        if not any(line in text for line in lines):
            yield event
        elif event.get("thread_died"):
            yield {**event, "thread_died": False}
        elif not (event["event"] == "log" and event["pattern"].startswith(panics.PREFIX)):
            yield event


def _spared_final_stops(verdict: Verdict, before: Scenario, after: Scenario) -> set[str]:
    """Return the nodes that stopped badly, and whose final stop a new waiver cancels."""
    names = [
        name
        for one in _scopes(after) - _scopes(before)
        if one.check == "graceful_stop" and not one.steps
        for name in one.nodes or ["nodes"]
    ]
    waived = {
        node for group in after.network.groups for node in group.members if is_named(node, group.name, names)
    }
    return waived & {stop.node for stop in verdict.stops if stop.outcome != "clean"}


def _without_final_stop(events: Iterable[Event], nodes: set[str]) -> Iterator[Event]:
    stopped: set[str] = set()
    for event in events:
        if event["event"] == "final_stop":
            stopped = nodes.intersection(event["nodes"])
            yield {**event, "nodes": [node for node in event["nodes"] if node not in stopped]}
        elif event.get("node") not in stopped:
            yield event


def _is_undated(check: str, scenario: Scenario, index: JournalIndex) -> bool:
    """Return whether writes are damaged, and read-backs between the steps might place all in a waived step.

    They cannot if a write was sent after those steps, or was already seen damaged before them.
    """
    steps = {step for waiver in dated_waivers(scenario, check) for step in waiver.steps}
    faults = list(index.occurrences.values())
    if not (waived := [one for one in faults if one.step in steps]):
        return False
    began, ended = (
        min(one.start for one in waived),
        max(inf if one.end is None else one.end for one in waived),
    )
    until = min((one.start for one in faults if one.start > ended + OVERLAP_S), default=inf)
    sent_at: list[float] = []
    for load in index.loads.values():
        is_loss = check == "nothing_lost"
        earlier: Sequence[Any] = [
            read.missing if is_loss else read.twice for read in load.interim_read_backs if read.at < began
        ]
        for reader, by_stream in (missing(load).lost if is_loss else duplicates(load)).items():
            for number, writes in by_stream.items():
                if any(write in seen.get(reader, {}).get(number, ()) for seen in earlier for write in writes):
                    return False
                sent_at += map(load.streams[load.nodes[number]].due, writes)
    return bool(sent_at) and max(sent_at) <= until
