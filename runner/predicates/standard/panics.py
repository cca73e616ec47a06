"""The standard form of ``no_crash``, which also reads the logs.

The patterns are in ``faults.agent.logs.crash_reports``. The agent leaves out quotes and allowed
lines, so that no summary of a flood hides a crash. To add a form of report, add a real program's output to
``tests/agent/logs/crash_reports.jsonl``.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from dataclasses import replace
from math import inf

from faults.agent.logs.crash_reports import EXPRESSIONS
from runner.evidence.decision import panics
from runner.evidence.decision.view import View
from runner.evidence.findings.evidence import Evidence, Gap, Observed
from runner.evidence.findings.share import names
from runner.evidence.observed.log_index import THREAD
from runner.predicates.logs.log import log_gap
from runner.predicates.processes.crash import NoCrash
from runner.records.cause import Cause
from runner.records.standard_checks import NotChecked


class NoCrashOrPanic(NoCrash):
    """A dead thread, an unrecovered panic or a fatal line is a crash even if the process lives on.

    ``fatal`` has the presets' regular expressions, and ``allowed`` the texts of the lines that waivers allow.
    """

    fatal: tuple[str, ...] = ()
    allowed: tuple[str, ...] = ()

    def watched_patterns(self) -> Mapping[str, str]:
        """Map the names of the log patterns in the journal to their regular expressions."""
        return {
            **{name: EXPRESSIONS[kind] for name, kind in panics.REPORTS.items()},
            **{f"{panics.FATAL}:{number}": expression for number, expression in enumerate(self.fatal)},
            **{panics.ALLOWED + text: re.escape(text) for text in self.allowed},
        }

    def _fatal_names(self, view: View) -> list[str]:
        """A journal can be judged again without a waiver that its run had."""
        once_allowed = (name for name in view.memory.logs.patterns or () if name.startswith(panics.ALLOWED))
        return [
            *(f"{panics.FATAL}:{number}" for number in range(len(self.fatal))),
            *(name for name in once_allowed if name.removeprefix(panics.ALLOWED) not in self.allowed),
        ]

    def _suspects(self, view: View) -> set[str]:
        return view.memory.logs.nodes_with(panics.PANIC, THREAD, panics.FATAL, *self._fatal_names(view))

    def is_clean(self, view: View) -> bool:
        """Check that no node has crashed, or logged such a line, at any time."""
        return super().is_clean(view) and not self._suspects(view)

    def examine(self, view: View) -> Evidence:
        """Add the first crash report of each target that has not exited, and the gaps in the other logs."""
        evidence = super().examine(view)
        nodes, found = dict(evidence.nodes or {}), []
        for node in sorted(self._suspects(view) & nodes.keys()):
            line = next(panics.survived(view, node, self._fatal_names(view)), None)
            if line and nodes[node][0] is not Observed.MISMATCH:
                when = f"at {view.at(line.end)}" if line.end >= view.zero else "before the steady state"
                what = "panicked" if "panic" in line.text.lower() else "reported a crash"
                is_stop = view.memory.processes.stop_end(node, -inf, line.end) >= line.start
                how = "in a graceful stop" if is_stop else "although its process lived on"
                nodes[node] = Observed.MISMATCH, f"{what} {when}, {how}: {line.text}"
                found.append(line)
        for node in [node for node, (outcome, _) in nodes.items() if outcome is Observed.MATCH]:
            if gap := self._unsearched(view, node):
                nodes[node] = Observed.GAP, f"may have logged a crash: {gap.text}"
                evidence = replace(evidence, remedy=evidence.remedy or gap.remedy)
        if not found:
            return replace(evidence, nodes=nodes)
        return replace(
            evidence,
            nodes=nodes,
            distance=(evidence.distance or 0.0) + len(found),
            occurred_at=min(min(found).end, evidence.occurred_at or inf),
            causes=evidence.causes or (Cause(output=min(found).text),),
        )

    def _unsearched(self, view: View, node: str) -> Gap | None:
        """Return why a part of a node's log was not searched. A node without any log has no such part."""
        logs = view.memory.logs
        if not (logs.is_exhaustive and logs.complete and (node in logs.read_until or node in logs.losses)):
            return None
        since, until = panics.log_period(view, node)
        if until <= 0:  # it was never started
            return None
        searched = (name for name in logs.patterns or () if name.startswith(panics.PREFIX))
        gaps = (log_gap(view, node, name, since, until=until) for name in sorted(searched))
        return next(filter(None, gaps), None)

    def omissions(self, view: View) -> Iterator[NotChecked]:
        """Name the nodes that have no log; in an older journal, also those whose log has a gap."""
        logs = view.memory.logs
        targets = view.targets(self) if panics.PANIC in (logs.patterns or ()) else ()
        if logs.is_exhaustive:
            if unread := [node for node in targets if node not in logs.read_until]:
                yield NotChecked("panics", f"no log of {names(unread)} was found; set the group's 'log'")
            return
        view = replace(view, until=min(view.until, view.now.t))
        if unread := [node for node in targets if log_gap(view, node, panics.PANIC, view.since)]:
            yield NotChecked("panics", f"the log of {names(unread)} was not read throughout")
