"""A compact record of one node's results in a window of any length."""

from __future__ import annotations

from dataclasses import dataclass, field

from runner.evidence.findings.finding import Answer


@dataclass(slots=True)
class NodeResults:
    """Run-length encoded results. The record grows only when the result changes."""

    reason: str = ""
    """The latest reason."""
    first: dict[Answer, str] = field(default_factory=dict)
    """The first reason for each result that occurred."""
    last: dict[Answer, str] = field(default_factory=dict)
    """The latest reason for each result that occurred."""
    _spans: list[tuple[float, Answer]] = field(default_factory=list)
    """The start time and result of each period, in order."""
    _ends: list[float] = field(default_factory=list)
    """The time of each period's last sample."""
    hold_extension_s: float = 0.0
    """The time by which the latest pass of an average was backdated; it does not count towards a hold."""

    @property
    def answer(self) -> Answer:
        """The latest result."""
        return self._spans[-1][1]

    def feed(
        self,
        t: float,
        answer: Answer,
        reason: str,
        measured_from: float | None = None,
        *,
        may_lag: bool = False,
    ) -> None:
        """Record the node's result at the sample taken at ``t``. A changed result starts a new period.

        A rate is unknown until it has been measured for some time. If it then passes, the pass is backdated
        to ``measured_from``, but not to before the unknown period. For example, a rate that is measured from
        10 s and first passes at 15 s counts as passing from 10 s.

        ``may_lag`` means that the result is an average that shows a new failure only after a delay. The
        backdated time then does not prove that the pass lasted, so it is kept in ``hold_extension_s``.
        """
        self.reason = self.last[answer] = reason
        # ``_spans`` has the (start, result) of each period, and ``_ends`` the time of its last sample.
        if self._spans and self._spans[-1][1] is answer:  # the latest period continues
            self._ends[-1] = t
            if answer is Answer.HELD and not may_lag:
                self.hold_extension_s = 0.0
            return
        self.first.setdefault(answer, reason)
        start = t
        if measured_from is not None and answer is Answer.HELD and self._spans:
            previous_start, previous_answer = self._spans[-1]
            if previous_answer is Answer.UNKNOWN:
                start = min(t, max(measured_from, previous_start))
        if may_lag and answer is Answer.HELD:
            self.hold_extension_s = t - start
        self._spans.append((start, answer))
        self._ends.append(t)

    def periods(self) -> list[tuple[float, float, Answer]]:
        """Return (start time, time of the last sample, result) for each period with an unchanged result."""
        return [(start, end, answer) for (start, answer), end in zip(self._spans, self._ends, strict=True)]
