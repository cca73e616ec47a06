"""The ``log`` predicate: a node logged a line that matches a pattern."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from math import inf
from typing import Annotated, Any, ClassVar, Self

from pydantic import BeforeValidator, Field, model_validator

from faults.fields import problem
from runner.evidence.decision.view import View
from runner.evidence.findings.evidence import Coverage, Evidence, Gap, NodeEvidence, Observed
from runner.evidence.findings.share import ShareField, names
from runner.evidence.observed.log_index import Line, Loss
from runner.predicates.node_predicate import NodePredicate

REPORT_LAG_S = 2.5
"""While a run is in progress, the latest report on a log may be this old."""
_NOT_READ = Gap("its log is not read", "set the node's 'log' to a regular file that the agent can read")
_LOSSES = {
    "truncated": Gap(
        "its log was truncated",
        "rotate the log by renaming it, or keep an uncompressed copy next to it (such as node.log.1)",
    ),
    "unreadable": Gap("its log could not be read", "check the file system that holds the log"),
    "unsearchable": Gap(
        "its log had a line too long for this expression", "use 'text', or a simpler regular expression"
    ),
    "flood": Gap(
        "its message IDs were too many or too long",
        "match only a sample of the IDs, such as those ending in 0",
    ),
    "unreachable": Gap("its host did not deliver the log", "check the connection to the host and run again"),
}


def regular_expression(value: Any) -> Any:
    """Validate a field that holds a regular expression."""
    if isinstance(value, str):
        try:
            re.compile(value)
        except re.error as e:
            raise problem("regex", "{v} is not a regular expression: {e}", v=repr(value), e=str(e)) from None
    return value


class Log(NodePredicate, name="log", short="text"):
    """Checks that a target logged a line that contains ``text`` or matches ``match``.

    The default is ``share: any``, so ``not`` means that no target logged such a line. Colour codes are
    ignored. In ``during``, lines count from the start of the fault, regardless of ``within``.

    ``always`` ignores the lines from before the steady state. A line is dated by its arrival in the log, so
    buffered lines are late. The result is unknown if no line matches but a log was unreadable. Rotated logs
    are followed; with ``copytruncate``, that needs an uncompressed copy beside the log.
    """

    awaits_witness = True
    report_chart = "log"
    cumulative: ClassVar[bool] = True
    text: Annotated[str, Field(min_length=1, max_length=500)] | None = None
    """Literal text to search for. Set either ``text`` or ``match``. It is found in lines of any length."""
    match: Annotated[str, BeforeValidator(regular_expression), Field(min_length=1, max_length=500)] | None = (
        None
    )
    """Regular expression to search for, in Python syntax. A line that is longer than 4 MiB, or takes more
    than 0.5 s of CPU time to search, is a coverage gap.
    """
    share: ShareField = "any"
    """How many targets must log a matching line."""

    @model_validator(mode="after")
    def _one_pattern(self) -> Self:
        if (self.text is None) == (self.match is None):
            raise problem("log", "'log' needs exactly one of 'text' and 'match' (a regular expression)")
        return self

    @property
    def pattern(self) -> str:
        """The declared text or expression, as it appears in the journal's ``log`` events."""
        return self.text if self.text is not None else str(self.match)

    @property
    def expression(self) -> str:
        """The regular expression to watch logs for."""
        return re.escape(self.text) if self.text is not None else str(self.match)

    def watched_patterns(self) -> dict[str, str]:
        """Map the pattern's name in the journal to the regular expression to watch logs for."""
        return {self.pattern: self.expression}

    def examine(self, view: View) -> Evidence:
        """Find the targets that logged the pattern in the window, and the gaps in the other logs."""
        # In ``during``, lines count from when the fault first took effect, not from the window's start.
        since = view.since if view.first_onset is None else view.first_onset
        nodes: dict[str, NodeEvidence] = {}
        matches, gaps = [], []
        for node in view.targets(self):
            log_start = view.claimed(node).log_start
            line_or_gap = self._search(view, node) or log_gap(
                view,
                node,
                self.pattern,
                log_start,
                until=view.claimed(node).log_end if view.negated else None,
            )
            if isinstance(line_or_gap, Line):
                nodes[node] = Observed.MATCH, f"logged it at {view.at(line_or_gap.end)}"
                matches.append(
                    (line_or_gap.end, f"{node} logged {line_or_gap.text!r} at {view.at(line_or_gap.end)}")
                )
            elif line_or_gap:
                nodes[node] = Observed.GAP, line_or_gap.text
                gaps.append(line_or_gap)
            elif view.negated or view.honest_until(node) > view.now.t:
                nodes[node] = Observed.MISMATCH, f"did not log {self.pattern!r}"
        without_match = [node for node, (outcome, _) in nodes.items() if outcome is Observed.MISMATCH]
        logged_at, earliest_match_text = min(matches, default=(None, ""))
        # The caveats concern the logs without a match, which are irrelevant once ``share: any`` is met.
        is_any_met = bool(matches) and self.share == "any"
        caveats = () if is_any_met else tuple(_caveats(view, self.pattern, without_match, since))
        return Evidence(
            nodes=nodes,
            share=self.share,
            summary=earliest_match_text,
            coverage=_coverage(view, list(nodes), gap_count=len(gaps)),
            remedy=gaps[0].remedy if gaps else "",
            caveats=caveats,
            occurred_at=logged_at,
        )

    def _search(self, view: View, node: str) -> Line | Gap | None:
        """Return the node's first matching line, or a gap if each may lie outside the window."""
        borderline, is_forbidden = None, view.negated or self.has_capped_share()
        for line, is_certain in view.claimed(node).lines(self.pattern, is_forbidden=is_forbidden):
            if is_certain:
                return line
            borderline = borderline or line
        if borderline is None:
            return None
        return Gap(
            f"logged {borderline.text!r} {_between(view, borderline)}, which may be outside the window",
            "move the window's edge away from this line with 'within' or 'for'",
        )


def log_gap(view: View, node: str, pattern: str, since: float, *, until: float | None = None) -> Gap | None:
    """Return why a line that matches ``pattern`` could have been missed in the node's log, or None.

    The log must have been read up to ``until``, by default the window's end.
    """
    logs = view.memory.logs
    if node in view.memory.unfollowed:  # its host has no agent yet
        return Gap(_NOT_READ.text, "make sure that an agent can start on the node's new host")
    # An old journal records only which logs were not read at all.
    if logs.patterns is None:
        return _NOT_READ if node in logs.unread else None
    if pattern not in logs.patterns:
        return Gap(f"its log was not searched for {pattern!r}", "run the scenario with this pattern")
    if node not in logs.read_until:
        return _NOT_READ
    for loss in view.claimed(node).log_losses(since):
        # A rotation by copytruncate ("copied") is only a caveat.
        if loss.cause != "copied" and loss.pattern in (None, pattern):
            gap = _LOSSES.get(loss.cause, _LOSSES["unreadable"])
            return Gap(f"{gap.text} {_between(view, loss)}", gap.remedy)
    # A finished run needs the log up to the window's end. Otherwise, allow for the delay of the agent's
    # reports.
    until = view.until if until is None else until
    required_until = until if logs.complete and until < inf else view.now.t - REPORT_LAG_S
    if logs.read_until[node] >= min(required_until, view.honest_until(node)):
        return None
    remedy = "lower the node's log level, and check that its log and its host stay accessible"
    return Gap(f"its log was only read up to {view.at(logs.read_until[node])}", remedy)


def _between(view: View, span: Line | Loss) -> str:
    return f"between {span.start - view.zero:.2f} s and {span.end - view.zero:.2f} s"


def _coverage(view: View, nodes: Sequence[str], *, gap_count: int) -> tuple[Coverage, ...]:
    """Return the verdict's figures on how much of the nodes' logs was examined.

    The first is the number of logs that were searched completely: all but the ``gap_count`` logs with a gap.
    The second is the number of bytes read, if the journal records it.
    """
    coverage = [Coverage("logs searched", len(nodes) - gap_count, len(nodes), minimum=0)]
    if view.memory.logs.patterns is not None:  # an old journal does not record the bytes read
        size = sum(view.memory.logs.bytes_read.get(node, 0) for node in nodes)
        coverage.append(Coverage("log bytes read in the run", size, minimum=0))
    return tuple(coverage)


def _caveats(view: View, pattern: str, without_match: Sequence[str], since: float) -> Iterator[str]:
    """Yield the reasons why the absence of a matching line at these nodes is weak evidence."""
    logs = view.memory.logs
    if logs.patterns is None:
        yield "this journal does not record how much of each log was read"
    elif empty := [node for node in without_match if not logs.bytes_read.get(node)]:
        yield f"{names(empty)} logged nothing at all; check that the output goes to the log that is read"
    copied = [
        node
        for node in without_match
        if any(loss.cause == "copied" for loss in view.claimed(node).log_losses(since))
    ]
    if copied:
        yield f"copytruncate on {names(copied)} discards lines written between the copy and the truncation"
    if view.phase == "always":
        early = [node for node in without_match if any(logs.lines(node, pattern, -inf, since))]
        if early:
            yield f"{names(early)} logged {pattern!r} before the steady state, which 'always' does not cover"
