"""What a run or a gate tested, and when: the programs of each version, the network and the date."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

from runner.input_files import read_json
from runner.judge.verdict.node_versions import UNNAMED, declared_version
from runner.records.journal import JournalError, Reader
from runner.records.migration import attempts
from runner.records.run_directory import RunDirectory
from runner.records.running_programs import Running, RunningProgram
from runner.reports.run_state import RunState
from runner.scenario.model import Network
from runner.state.index import JournalIndex
from runner.state.occurrences import Event

Fields = list[tuple[str, str]]


@dataclass(frozen=True)
class RunStart:
    """The beginning of a run. ``programs`` includes those of versions that were declared but never ran."""

    date: str
    census: str
    programs: Sequence[RunningProgram]

    @classmethod
    def read(cls, journal: Iterable[Event], folder: Path) -> RunStart:
        """Read the first events of a journal, and the programs that were seen behind start scripts."""
        header, state = next(iter(journal), {"event": "run"}), RunState()
        state.feed(header)
        # The ``programs`` event precedes ``steady``, if there is one. So stop at either, rather than read on.
        event: Event = next((one for one in journal if one["event"] in ("programs", "steady")), {})
        seen = []
        with suppress(OSError, ValueError, KeyError, TypeError, AttributeError):
            running = Running.from_json(read_json(RunDirectory(folder).inputs)["running"])
            seen = [one for one in running.programs if one.role == "main"]
        named = [
            RunningProgram(
                row.get("group", ""), row.get("version", ""), "main", row["program"], row.get("sha256") or ""
            )
            for row in event.get("programs", ())
            if row.get("program") and not (seen and row.get("child"))  # a child may be only a shell
        ]
        # The first 19 characters of an ISO timestamp are the date and the time in whole seconds.
        date = str(header["wall"])[:19].replace("T", " ") + " UTC" if header.get("wall") else ""
        return cls(date, state.census(), [*named, *seen])


def is_control(folder: Path) -> bool:
    """Return whether the run in ``folder`` is a gate's repeat of a failed trial on the previous version."""
    run = folder.resolve()
    campaign = run.parent.parent
    # The name alone does not tell, because a scenario may have any name.
    for file in campaign.glob("attempts/*.json") if "-previous" in run.name else ():
        with suppress(OSError, ValueError, KeyError, TypeError):
            if (attempt := read_json(file))["run"] == run.name:
                return bool(attempts.upgrade(attempt, campaign)["trial"]["role"] == "previous")
    return False


def run_programs(start: RunStart, network: Network, index: JournalIndex) -> Fields:
    """Return the programs of each version that ran, with the version numbers that its nodes reported."""
    groups = {group.name: group for group in network.groups}

    def label(group: str, version: str) -> str:
        own = groups.get(group)
        name = version or (own and (own.version or UNNAMED * bool(own.versions)))
        return f"version {name}" if name else "programs"

    starts: dict[str, list[float]] = {node: [0.0] for group in network.groups for node in group.members}
    for event in (*index.lifecycle_events, *index.replacements):
        if event["event"] == "started" or event.get("done"):
            starts.get(event["node"], []).append(event["t"])
    reported: dict[str, set[str]] = {label(name, ""): set() for name in groups}
    for group in network.groups:
        for node in group.members:
            ran = {t: label(group.name, declared_version(index, group, node, t)) for t in starts[node]}
            reported |= {name: set() for name in ran.values() if name not in reported}
            # A process's first report may be a late response of its predecessor, so take its last one.
            reports = index.reports.get(node, ())
            for since, text in {max((s for s in ran if s <= t), default=0.0): v for t, v in reports}.items():
                reported[ran[since]].add(text)
    return _describe(start.programs, lambda one: label(one.group, one.version), reported)


def gate_fields(gate: Mapping[str, Any], folder: Path | None) -> Fields:
    """Return a gate's programs, network and date, from the first readable trial of each series."""
    starts: dict[str, RunStart] = {}
    for trial in (*gate["trials"], *gate.get("interrupted", ())):
        if folder and trial["run"] and trial["series"] not in starts:
            run = folder / "trials" / trial["run"]
            with suppress(JournalError, OSError):
                starts[trial["series"]] = RunStart.read(Reader(RunDirectory(run).journal), run)
    candidate, compared = gate.get("candidate") or {}, gate.get("compared") or {}
    last, first = candidate.get("versions") or {}, candidate.get("previous", "")
    names = {"previous": first, "candidate": " and ".join(dict.fromkeys(last.values()))} if last else {}
    labels = {role: f"{role} ({name})" if name else role for role, name in names.items()}

    def label(program: RunningProgram) -> str:
        if program.group not in last:
            return "programs"
        if program.version == last[program.group]:
            return labels["candidate"]
        return labels["previous"] if program.version in ("", *first.split(" and ")) else ""

    reported = {labels[role]: {compared.get(role, "")} - {"", name} for role, name in names.items()}
    programs = (program for start in starts.values() for program in start.programs)
    network = [Path(gate.get("network", "")).name, *(start.census for start in starts.values())]
    fields = {
        "network": ", ".join(dict.fromkeys(filter(None, network))),
        "started": min((start.date for start in starts.values() if start.date), default=""),
    }
    described = _describe(programs, label, {**reported, "programs": set()})
    return [*described, *((name, text) for name, text in fields.items() if text)]


def _describe(
    programs: Iterable[RunningProgram],
    label: Callable[[RunningProgram], str],
    reported: Mapping[str, set[str]],
) -> Fields:
    """List the programs and reported versions under each label of ``reported``, and omit all others."""
    names: dict[str, dict[str, str]] = {name: {} for name in reported}
    for one in programs:
        names.get(label(one), {}).setdefault(one.sha256 or one.name, str(replace(one, version="")).strip())
    texts = {
        name: [*names[name].values(), *(f"reports {version}" for version in sorted(versions))]
        for name, versions in reported.items()
    }
    return [
        (name, ", ".join(parts) or "program not recorded")
        for name, parts in texts.items()
        if parts or name != "programs"
    ]
