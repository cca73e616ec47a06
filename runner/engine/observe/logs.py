"""Has the agents follow the nodes' logs, and journals their matches, gaps and progress."""

from __future__ import annotations

import re
import time
from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import suppress
from typing import Any

from faults.agent.logs.crash_reports import WORDS
from faults.agent.protocol.excerpt import CUT
from runner.engine.observe.log_archive import LogArchive
from runner.engine.observe.log_kinds import LogSlices
from runner.evidence.decision import panics
from runner.evidence.observed.arrivals import ID_PATTERN_PREFIX
from runner.networks.agents.link import LinkError
from runner.networks.base import Driver, group_of
from runner.records.events.base import since
from runner.records.events.log_kinds import LogKindsEvent
from runner.records.events.observations import FatalLineEvent, LogGapEvent, LogReadEvent, UnreadEvent
from runner.records.events.writing import Write, emit, emit_raw

DRAIN_STEP_S = 0.5
"""The agents read for this long per request, so that the runner can react to signals in between."""
EXCERPT_BYTES, ALL_EXCERPTS_BYTES = 1 << 19, 1 << 22
MAX_CRASH_LOOKUPS = 20
FATAL_LOOKUPS_S = 2.0
_REPLY_WITHIN_S = 5.0
_HANDOVER_S = 3.0
"""A host that was silent for longer than this before its node moved has left lines unread."""
_LEADING_WORDS = re.compile(r"\^?([A-Za-z ]{4,})(?![?*{])")


class LogFollower:
    """The logs of a run's nodes.

    ``patterns`` (of predicates) and ``facts`` (of observers) map ids to regular expressions. ``time_of``
    converts monotonic time to the run's clock. Logs outside the ``archive`` are followed even without
    patterns, so that it can store excerpts of them.
    """

    def __init__(
        self,
        driver: Driver,
        names: Sequence[str],
        patterns: Mapping[str, str],
        write: Write,
        *,
        facts: Mapping[str, str] | None = None,
        time_of: Callable[[float], float] = float,
        archive: LogArchive | None = None,
        counts_kinds: bool = False,
    ) -> None:
        """Prepare to follow the logs of the nodes ``names``, and to journal the matches with ``write``.

        ``patterns`` (of predicates) and ``facts`` (of observers) map IDs to regular expressions. ``time_of``
        converts monotonic time to the run's clock. ``archive`` stores excerpts of the logs. With
        ``counts_kinds``, the kinds of error and warning line are journaled too.
        """
        self._driver, self._names, self._write, self._time_of = driver, names, write, time_of
        self._is_evidence = bool(patterns) or counts_kinds
        """Whether the judge needs the logs, and so how far they were read."""
        self._slices = LogSlices(names) if counts_kinds else None
        self._patterns: dict[str, Any] = {name: {"match": regex} for name, regex in patterns.items()}
        for name in patterns:
            if name.startswith(ID_PATTERN_PREFIX):
                self._patterns[name]["ids"] = True
        self._allowed = [
            name.removeprefix(panics.ALLOWED) for name in patterns if name.startswith(panics.ALLOWED)
        ]
        for name, regex in patterns.items():
            self._patterns[name] |= _crash_options(name, regex, self._allowed)
        self._patterns |= {name: {"match": regex, "facts": True} for name, regex in (facts or {}).items()}
        self._nodes_were_running = any(group.find for group in driver.network.groups)
        """Whether the nodes were already running; their earlier lines are then skipped."""
        self._followed: dict[str, str] | None = None
        self._unread: list[str] = []
        self._reports: dict[str, tuple[str, float]] = {}
        """Node → the host that last reported its log, and the time up to which it was read."""
        self._last_report_by_host: dict[str, float] = {}
        self._archive, self._keeps_excerpts = archive, False
        self._start_sizes: dict[str, int] = {}
        self._crash_lookups = 0
        self._bytes_read: dict[tuple[str, str], int] = {}

    def follow(self, *, restart: bool = False) -> None:
        """Tell the agents which log file to follow for each node, and journal the nodes that have none.

        The agents follow logs for two purposes: to match patterns, and to keep excerpts of logs that are
        outside the run directory. No request is sent if neither is needed, or if no path has changed.
        ``restart`` sends it even for unchanged paths, because the hosts may have changed. Raises LinkError.
        """
        logs = {name: self._driver.log_of(name) for name in self._names}
        # ``watch`` accepts only logs that are written into the run directory. For any other log, the agents
        # must keep excerpts.
        if archive := self._archive:
            outside = [name for name, log in logs.items() if log and not archive.watch(name, log)]
            self._keeps_excerpts |= bool(outside)
        if not (self._patterns or self._slices or self._keeps_excerpts):
            return
        files = {name: str(log) for name, log in logs.items() if log is not None}
        if files == self._followed and not restart:
            return
        fields = self._tail_fields(files, node_count=len(logs))
        # The monitors reply with the nodes whose log file is missing.
        absent = self._driver.link.request("tail", monitor=True, **fields).get("absent", ())
        # A missing file matters only for a node that was already running. Others create it when they start.
        unread = [
            name for name in self._names if name not in files or (self._nodes_were_running and name in absent)
        ]
        if unread != self._unread and (self._patterns or self._slices):
            emit(self._write, UnreadEvent, nodes=unread)
        self._followed, self._unread = files, unread

    def _tail_fields(self, files: Mapping[str, str], node_count: int) -> dict[str, Any]:
        """Return the fields of the ``tail`` request, which has the agents follow ``files`` (node → path)."""
        fields: dict[str, Any] = {"files": files, "patterns": self._patterns}
        if self._slices:
            fields["kinds"] = True
        if self._keeps_excerpts:
            fields["keep"] = min(EXCERPT_BYTES, ALL_EXCERPTS_BYTES // node_count)
        # Nodes that were running before the trial have older log lines, which the first request skips.
        # Later requests read the existing lines of a new file, with an unknown write time (``undated``).
        if self._nodes_were_running:
            fields["from"] = "end" if self._followed is None else "undated"
        return fields

    def drain(self, until: float) -> bool:
        """Read more of the logs; return whether all lines before ``until`` are read. Raises LinkError."""
        if not (self._followed and self._is_evidence):
            return True
        # The monitors read for at most ``limit_s``.
        reply = self._driver.link.request(
            "logs", monitor=True, within_s=_REPLY_WITHIN_S, limit_s=DRAIN_STEP_S
        )
        read_until = self._time_of(reply["at"])
        return read_until >= until

    def bytes_read(self) -> int:
        """Return how much the agents have searched, in all logs together."""
        return sum(self._bytes_read.values())

    def journal_missing(self, t: float) -> None:
        """Journal a gap up to ``t`` for each running node whose declared log has never been readable."""
        for node in self._unread if self._is_evidence else ():
            if node not in self._reports and group_of(self._driver.network, node).log:
                emit(self._write, LogGapEvent, t=t, node=node, cause="unreadable", **since(0.0))

    def fetch_excerpts(self) -> None:
        """Fetch the parts of the logs that the agents have kept, and store them in the archive.

        Raises LinkError.
        """
        if self._archive and self._keeps_excerpts:
            requested_at = self._archive.now()
            reply = self._driver.link.request(
                "logs", monitor=True, within_s=_REPLY_WITHIN_S, limit_s=DRAIN_STEP_S, excerpts=True
            )
            for node, entries in reply.get("excerpts", {}).items():
                if entries and node in self._names:
                    self._archive.add_excerpt(node, entries, requested_at)

    def with_crash_line(self, event: Mapping[str, Any]) -> Mapping[str, Any]:
        """Return a node's event; if it reports a crash, add the fatal line of its log, or the last words."""
        if event["event"] == "started":
            # Remember the log's size, so that only the lines of this process are searched after a crash.
            self._start_sizes[event["node"]] = event.get("logged") or 0
        # The search of the whole log finds any other dead thread, also if the text was cut too early to tell.
        if event.get("thread_died") and any(
            one in event["text"] or CUT in event["text"] for one in self._allowed
        ):
            return {**event, "thread_died": False}
        has_ended = event["event"] in ("exited", "crashed")
        is_crash = has_ended and event.get("certain", True) and not event.get("expected")
        if not is_crash or self._crash_lookups >= MAX_CRASH_LOOKUPS:
            return event
        node, link = event["node"], self._driver.link
        if not link.reachable:
            return event
        log = self._driver.log_of(node)
        if not log:
            return event
        self._crash_lookups += 1
        fields: dict[str, Any] = {"node": node, "file": str(log), "from": self._start_sizes.get(node, 0)}
        try:
            reply = link.request("crash_line", monitor=True, within_s=_REPLY_WITHIN_S, **fields)
        except LinkError:
            self._crash_lookups = MAX_CRASH_LOOKUPS  # a slow agent must not hold up the run again
            return event
        return {**event, **{key: reply[key] for key in ("text", "last_words") if reply.get(key)}}

    def journal_fatal_lines(self, nodes: Iterable[str]) -> None:
        """Journal the last fatal line of each of these nodes' processes, for as many as time allows."""
        link, deadline = self._driver.link, time.monotonic() + FATAL_LOOKUPS_S
        with suppress(LinkError):
            for node in nodes:
                if link.reachable and time.monotonic() < deadline and (log := self._driver.log_of(node)):
                    start = {"from": self._start_sizes[node]} if node in self._start_sizes else {}
                    fields: dict[str, Any] = {"node": node, "file": str(log), **start}
                    if text := link.request("crash_line", monitor=True, within_s=_REPLY_WITHIN_S, **fields)[
                        "text"
                    ]:
                        emit(self._write, FatalLineEvent, node=node, text=text)

    def handle_event(self, event: Mapping[str, Any]) -> None:
        """Journal one of an agent's events about logs, or a log gap due to lost events."""
        if not self._is_evidence:
            return
        kind, t, host = event["event"], self._time_of(event["at"]), event.get("host", "")
        if kind == "log_read":
            self._on_read_progress(event, t, host)
        elif kind == "log_kinds":
            if self._slices:
                nodes = {node: self._slices.of(node, report, t) for node, report in event["nodes"].items()}
                emit(self._write, LogKindsEvent, t=t, nodes=nodes)
        elif kind == "lost":  # events of this host were lost, so each of its nodes has a gap
            for node, (reporting_host, _) in self._reports.items():
                if reporting_host == host:
                    self._journal_gap(node, t)
        else:  # a matching line or a gap, which is journaled with the agent's own fields
            keys = ("node", "pattern", "text", "count", "ids", "first_s", "last_s", "cause")
            fields = {key: event[key] for key in (*keys, "stamps_s", "resolution_s") if key in event}
            # The event covers an interval that ends at ``t``, and cannot begin before the run.
            interval_start = max(0.0, self._time_of(event["from"]))
            fields["from"] = round(min(t, interval_start), 6)
            emit_raw(self._write, "log" if kind == "line" else kind, t=t, **fields)

    def _on_read_progress(self, event: Mapping[str, Any], t: float, host: str) -> None:
        """Journal a host's report of how far it has read its nodes' logs at the time ``t``.

        The event's ``nodes`` has the bytes read of each log, and ``behind`` the seconds by which the reading
        lags. A node may have moved here from another host. If that host had stopped reporting, lines were
        missed, so a gap is journaled too.
        """
        # A node that the run has yet to start has no log file, which counts as fully read.
        not_started = () if self._nodes_were_running else event["absent"]
        nodes = {**dict.fromkeys(not_started, 0), **event["nodes"]}
        self._last_report_by_host[host] = t
        self._bytes_read |= {(host, node): size for node, size in nodes.items()}
        for node in nodes:
            if node in self._reports:
                previous_host, _ = self._reports[node]
                silence_s = t - self._last_report_by_host[previous_host]  # 0 unless the node has moved
                if silence_s > _HANDOVER_S:
                    self._journal_gap(node, t)
            read_until = t - event["behind"].get(node, 0.0)
            self._reports[node] = host, read_until
        if nodes:
            emit(self._write, LogReadEvent, t=t, nodes=nodes, behind=event["behind"])

    def _journal_gap(self, node: str, t: float) -> None:
        """Journal that a node's log is unread from its last reported position until ``t``."""
        _host, read_until = self._reports[node]
        emit(self._write, LogGapEvent, t=t, node=node, cause="unreachable", **since(round(read_until, 6)))


def _crash_options(name: str, regex: str, allowed: Sequence[str]) -> dict[str, Any]:
    """Return the options that make a pattern of ``no_crash`` fast, and leave out the ``allowed`` lines."""
    if name in panics.REPORTS:
        return {"words": WORDS, "report": panics.REPORTS[name], "unless": allowed}
    if name.startswith(panics.ALLOWED):
        return {"words": WORDS}
    if not name.startswith(panics.FATAL):
        return {}
    # A preset's expression needs its first words, unless they are only one of its alternatives.
    leading = _LEADING_WORDS.match(regex)
    outside, count = re.sub(r"\\.|\[(?:\\.|[^]])*\]", "", regex), 1
    while count:
        outside, count = re.subn(r"\([^()]*\)", "", outside)
    return {"words": [leading[1]] if leading and "|" not in outside else [], "unless": allowed}
