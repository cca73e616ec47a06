"""Events of a trial that compares two versions."""

from typing import Literal, NotRequired

from runner.records.events.base import Since, Stamped


class PeriodEvent(Stamped, Since):
    """The network was left undisturbed until now, after it had recovered from ``step``.

    ``step`` is empty for the time before a planned halt.
    """

    event: NotRequired[Literal["period"]]
    step: str
