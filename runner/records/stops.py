"""The part of a verdict that says how each graceful stop ended."""

from dataclasses import dataclass
from typing import Literal

StopOutcome = Literal["clean", "crashed", "forced", "interrupted", "unknown"]


@dataclass(frozen=True)
class StopVerdict:
    """One graceful stop of a node."""

    node: str
    at_s: float
    """When the stop began, in timeline seconds."""
    duration_s: float | None
    """The time until the node's programs had ended; null if the run ended first."""
    timeout_s: float
    """The stop timeout."""
    code: int | None
    """The exit code, negative for a signal; null if unknown."""
    forced: bool
    """Whether Seatrial or the platform sent SIGKILL."""
    outcome: StopOutcome
    """``interrupted``: by a ``kill``, a planned exit, the node's replacement or the end of the run.
    ``unknown``: possibly a crash."""
    log_line: str = ""
    """The panic that the node logged."""
    overdue: bool = False
    """Whether it was forced, and no host stall explains that; only written if true. The default timeout of a
    process counts only if the node's first version stopped in half of it.
    """
    version: str = ""
    """The version that had to be forced; only written if it has a name."""
