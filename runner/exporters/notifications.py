"""Reduces trial events to a few one-line notifications. The module is pure.

A flapping or rolling fault produces only one start notice and one end notice.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from typing import Any

from faults.name_lists import abbreviate
from runner.exporters.active_faults import SLACK_S, ActiveFaults
from runner.exporters.exporter import RUN_KEY, UNHEALTHY_NETWORK, Event
from runner.state.occurrences import Occurrence

SHOWN_NODES = 10


@dataclass(frozen=True)
class Notice:
    """A notification about a run or, if ``run`` is empty, about a multi-trial command.

    For runs, ``event`` is ``run-began``, ``fault-began``, ``fault-ended``, ``fault-done`` (an instantaneous
    fault), ``left-behind``, ``undone`` (the leftovers were healed), ``verdict`` or ``run-lost``. For
    commands, it is ``gate`` (the decision), ``unwell`` (trials are paused until the network is healthy) or
    ``stopped``.
    """

    event: str
    time: str
    run: str
    scenario: str
    seed: int | None
    text: str
    """A human-readable, one-line summary."""
    about: Mapping[str, Any] = field(default_factory=dict)


class Notices:
    """Converts events to notices in order, including events from concurrent trials."""

    def __init__(self) -> None:
        self._runs: dict[str, _Run] = {}
        self._unhealthy = False

    def of(self, event: Event) -> Iterator[Notice]:
        """Yield the notices for one event."""
        kind = event["event"]
        if kind == "waiting":
            # Of the waits between trials, announce only the first of a series for an unhealthy network.
            was_unhealthy = self._unhealthy
            self._unhealthy = event["why"] == UNHEALTHY_NETWORK
            if self._unhealthy and not was_unhealthy:
                yield _campaign_notice(event)
        elif kind in ("gate", "stopped"):
            yield _campaign_notice(event)
        else:
            yield from self._run_notices(event)

    def _run_notices(self, event: Event) -> Iterator[Notice]:
        """Yield the notices for an event of a run, creating or forgetting the state of that run as needed."""
        run_key, kind = str(event.get(RUN_KEY, "")), event["event"]
        run = self._runs.get(run_key)
        # Sequential runs share a key, so an event with a new run name starts a new state.
        if kind in ("run", "verdict") and (run is None or run.event.get("run") != event.get("run")):
            run = self._runs[run_key] = _Run(event)
            if kind == "run":
                yield run.notice(event, "run-began", f"begins on {len(event.get('nodes') or ())} nodes")
        if run is not None:
            yield from run.of(event)
        # Forget a run when its process exits. It is lost if it had not ended by then.
        exited_run = self._runs.pop(run_key, None) if kind == "exit" else None
        if exited_run and not exited_run.ended:
            yield exited_run.notice(
                event,
                "run-lost",
                "the trial process exited unexpectedly; the agents remove its faults automatically",
            )


class _Run:
    """The notification state of one run."""

    def __init__(self, event: Event) -> None:
        self.event = event
        self.ended = False
        self._faults = ActiveFaults()
        self._announced_nodes: dict[str, frozenset[str]] = {}
        """Fault occurrence → its nodes, from the notice of its start until the notice of its end."""
        self._reported: set[str] = set()
        """The fault occurrences that have had any notice."""
        self._is_healing = False
        self._unhealed: list[str] = []

    def of(self, event: Event) -> Iterator[Notice]:
        """Update the run's state from an event, and yield the resulting notices."""
        self._faults.feed(event)
        kind = event["event"]
        self._is_healing |= kind == "heal"
        self.ended |= kind in ("end", "verdict")
        if kind == "verdict":
            # A measurement can show a fault to be still in effect, although the agents reported no leftovers.
            if not self._unhealed:
                yield from self._healing_notices(event, _unhealed_faults(event))
            yield self._verdict_notice(event)
        elif "t" in event:
            yield from self._fault_notices(event)
        if kind == "healed":
            yield from self._healing_notices(event, [str(text) for text in event.get("left") or ()])

    def notice(self, event: Event, what: str, text: str, **about: Any) -> Notice:
        """Build a notice about this run, with the event's timestamp.

        ``what`` is the kind of notice, such as "fault-began", and ``about`` holds its further attributes.
        """
        run = self.event  # the first event of the run
        name = str(run.get("run", ""))
        return Notice(
            event=what,
            time=event["wall"],
            run=name,
            scenario=str(run["scenario"]["name"]),
            seed=run.get("seed"),
            text=f"{name}: {_single_line(text)}",
            about=about,
        )

    def _fault_notices(self, event: Event) -> Iterator[Notice]:
        """Yield notices for the faults that began or ended since the previous event."""
        # ``asked`` is the time for which a change was scheduled.
        now = float(event.get("asked", event["t"])) + SLACK_S
        yield from self._end_notices(event, now)
        yield from self._start_notices(event)
        for name in self._faults.instant:
            if name not in self._reported:
                self._reported.add(name)
                occurrence = self._faults.occurrences[name]
                yield self._fault_notice(event, "fault-done", occurrence, occurrence.involved_nodes)

    def _end_notices(self, event: Event, now: float) -> Iterator[Notice]:
        """Yield a notice for each announced fault that is neither active nor merely between two flaps."""
        active, occurrences = self._faults.active, self._faults.occurrences
        ended = [
            announced
            for announced in self._announced_nodes
            if announced not in active and (self._is_healing or not _will_recur(occurrences[announced], now))
        ]
        for name in ended:
            yield self._fault_notice(event, "fault-ended", occurrences[name], self._announced_nodes.pop(name))

    def _start_notices(self, event: Event) -> Iterator[Notice]:
        """Announce each newly active fault, and collect the nodes of all active ones for the end notices."""
        for name, nodes in self._faults.active.items():
            if name not in self._announced_nodes:
                self._reported.add(name)
                yield self._fault_notice(event, "fault-began", self._faults.occurrences[name], nodes)
            self._announced_nodes[name] = self._announced_nodes.get(name, frozenset()) | nodes

    def _fault_notice(
        self, event: Event, kind: str, occurrence: Occurrence, affected: frozenset[str]
    ) -> Notice:
        """Build the notice that a fault began, ended or was applied, with its nodes and their hosts."""
        # For an isolation, name only the isolated nodes, not the peers that lose their links to them.
        nodes = sorted(
            affected & set(occurrence.targets) if occurrence.kind in ("isolate", "eclipse") else affected
        )
        host_of = {node["name"]: node.get("host") for node in self.event.get("nodes") or ()}
        attributes: dict[str, Any] = {
            "fault": occurrence.step,
            "trial": occurrence.name,
            "kind": occurrence.kind,
            "nodes": nodes,
        }
        if len(set(host_of.values())) > 1:
            attributes["hosts"] = sorted({host for node in nodes if (host := host_of.get(node))})
        verbs = {"fault-began": "is active on", "fault-ended": "ended on", "fault-done": "was applied to"}
        text = f"{occurrence.name} ({occurrence.kind}) {verbs[kind]} {describe_targets(attributes)}"
        return self.notice(event, kind, text, **attributes)

    def _healing_notices(self, event: Event, unhealed: list[str]) -> Iterator[Notice]:
        """Yield a notice if the final heal left faults behind, or if a later attempt has removed them all.

        ``unhealed`` describes the remaining faults. The same list is not announced twice in a row.
        """
        previous, self._unhealed = self._unhealed, unhealed
        if self._unhealed and self._unhealed != previous:
            text = (
                f"some faults could not be undone (run 'seatrial heal' to retry): {'; '.join(self._unhealed)}"
            )
            yield self.notice(event, "left-behind", text, left=self._unhealed)
        elif previous and not self._unhealed:
            yield self.notice(event, "undone", "all remaining faults have been removed")

    def _verdict_notice(self, event: Event) -> Notice:
        verdict, reasons = str(event["verdict"]), [str(reason) for reason in event["reasons"]]
        text = f"{verdict}: {'; '.join(reasons)}"
        return self.notice(event, "verdict", text, verdict=verdict, reasons=reasons)


def _unhealed_faults(verdict: Event) -> list[str]:
    """Describe the faults that a verdict shows to have outlasted their heal."""
    return [
        f"{fault['name']}: {fault.get('reason') or 'not healed'}"
        for fault in verdict.get("faults") or ()
        if fault.get("healed") is False
    ]


def _campaign_notice(event: Event) -> Notice:
    """Build the notice for a gate's decision, or for ``watch`` stopping or pausing."""

    def notice(kind: str, text: str, **about: Any) -> Notice:
        """Build a notice that belongs to no run."""
        return Notice(
            kind, event["wall"], run="", scenario="", seed=None, text=_single_line(text), about=about
        )

    if event["event"] == "waiting":
        reason = str(event["detail"])
        return notice("unwell", f"trials are paused until the network is healthy: {reason}", why=reason)
    if event["event"] == "stopped":
        reason = str(event["why"])
        return notice("stopped", f"no further trials: {reason}", why=reason)
    name, answer, reasons = str(event["gate"]), str(event["answer"]), [str(text) for text in event["reasons"]]
    compared = {key: event[key] for key in ("compared", "comparisons") if key in event}
    text = f"{name}: {answer}: {'; '.join(reasons)}"
    if (versions := compared.get("compared")) and versions["previous"]:
        text = f"{name} ({versions['candidate']} against {versions['previous']}){text.removeprefix(name)}"
    return notice("gate", text, gate=name, answer=answer, reasons=reasons, **compared)


def names(nodes: list[str]) -> str:
    """Join node names, truncating a long list."""
    return abbreviate(nodes, SHOWN_NODES)


def describe_targets(about: Mapping[str, Any]) -> str:
    """Name the nodes of a fault's notice, and their hosts if the network has several."""
    hosts = about.get("hosts")
    return names(about["nodes"]) + (f" (host{'s' * (len(hosts) > 1)} {names(hosts)})" if hosts else "")


def _will_recur(occurrence: Occurrence, now: float) -> bool:
    """Return whether a fault occurrence has an active interval that starts after ``now``."""
    return any(interval.start > now for interval in occurrence.intervals)


def _single_line(text: str) -> str:
    return " ".join(text.split())
