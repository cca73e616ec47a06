"""The standard form of ``no_crash``, which also reads the logs."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import replace
from math import inf

from runner.judge.decision import panics
from runner.judge.decision.view import View
from runner.judge.findings.evidence import Evidence, Observed
from runner.judge.findings.share import names
from runner.predicates.logs.log import log_gap
from runner.predicates.processes.crash import NoCrash
from runner.records.cause import Cause
from runner.records.standard_checks import NotChecked


class NoCrashOrPanic(NoCrash):
    """An unrecovered panic, or one of a preset's ``fatal`` lines, is a crash even if the process lives on."""

    fatal: tuple[str, ...] = ()

    def watched_patterns(self) -> Mapping[str, str]:
        """Map the names of the log patterns in the journal to their regular expressions."""
        return panics.PATTERNS | dict(zip(self._fatal_names, self.fatal, strict=True))

    @property
    def _fatal_names(self) -> list[str]:
        return [f"no_crash:fatal:{number}" for number in range(len(self.fatal))]

    def _suspects(self, view: View) -> set[str]:
        return view.memory.logs.nodes_with(panics.PANIC, *self._fatal_names)

    def is_clean(self, view: View) -> bool:
        """Check that no node has crashed, or logged such a line, at any time."""
        return super().is_clean(view) and not self._suspects(view)

    def examine(self, view: View) -> Evidence:
        """Add the first panic of each target that has not exited."""
        evidence = super().examine(view)
        nodes, found = dict(evidence.nodes or {}), []
        for node in sorted(self._suspects(view) & nodes.keys()):
            line = next(panics.survived(view, node, self._fatal_names), None)
            if line and nodes[node][0] is not Observed.MISMATCH:
                when = f"at {view.at(line.end)}" if line.end >= view.zero else "before the steady state"
                nodes[node] = (
                    Observed.MISMATCH,
                    f"panicked {when}, although its process lived on: {line.text}",
                )
                found.append(line)
        if not found:
            return evidence
        return replace(
            evidence,
            nodes=nodes,
            distance=(evidence.distance or 0.0) + len(found),
            occurred_at=min(min(found).end, evidence.occurred_at or inf),
            causes=evidence.causes or (Cause(output=min(found).text),),
        )

    def omissions(self, view: View) -> Iterator[NotChecked]:
        """Name the nodes whose log was not searched throughout."""
        targets = view.targets(self) if panics.PANIC in (view.memory.logs.patterns or ()) else ()
        view = replace(view, until=min(view.until, view.now.t))
        if unread := [node for node in targets if log_gap(view, node, panics.PANIC, view.since)]:
            yield NotChecked("panics", f"the log of {names(unread)} was not read throughout")
