"""The exit codes of all commands. ``verdict.json`` records a trial's code too."""

from __future__ import annotations

TYPE_CHECKING = False  # 'seatrial inject' starts faster without importing typing
if TYPE_CHECKING:
    from collections.abc import Iterable

HELD = 0
"""Every expectation held, or the command succeeded."""
VIOLATED = 1
"""An expectation was violated."""
BAD_INPUT = 2
"""The input is invalid; nothing was started."""
INCONCLUSIVE = 3
"""The evidence supports neither *held* nor *violated*."""
ABORTED = 4
"""The command was interrupted or could not run."""
NOT_HEALED = 5
"""A fault could not be removed."""

PRECEDENCE = (NOT_HEALED, ABORTED, VIOLATED, INCONCLUSIVE, HELD)
"""If several codes apply, the first in this order wins."""


def worst(codes: Iterable[int]) -> int:
    """Combine exit codes. Unknown codes, and bad input in only some runs, count as ABORTED."""
    codes = list(codes)
    if codes and all(code == BAD_INPUT for code in codes):
        return BAD_INPUT
    normalized = {code if code in PRECEDENCE else ABORTED for code in codes}
    return next((code for code in PRECEDENCE if code in normalized), HELD)
