"""Activity: a Chaos Toolkit action or probe that runs at a scheduled time."""

from __future__ import annotations

from typing import Any, ClassVar, Literal

from pydantic import PrivateAttr, model_validator

from faults.chaostoolkit_fields import ActivityFields, activity_timeout_s, describe_activity
from faults.fault import Chosen, Fault, Pool
from faults.fields import problem

IDLE = {"provider": {"type": "process", "path": "true"}}
"""A placeholder activity, for expressing a point in time as a step. It is never run."""


class Activity(Fault, ActivityFields, kind="activity", momentary=True):
    """Runs a Chaos Toolkit action or probe once, written in Chaos Toolkit syntax. It takes no ``for``.

    The activity runs in the background and does not delay other steps; use ``at: end of STEP`` to wait for
    it. Chaos Toolkit replaces ``${name}`` from its ``configuration`` and the scenario's parameters. Relative
    paths are resolved against the scenario's folder. It requires ``--allow-exec``.

    An action fails if its program exits with a non-zero code or its HTTP status is 400 or higher, although
    Chaos Toolkit itself only warns. A failed activity makes the run inconclusive. Seatrial verifies only that
    the activity succeeded; use expectations to check its effect on the network.

    ``SEATRIAL_RUN`` identifies the run. The output goes to ``logs/activities.log``, with secrets redacted. A
    program may print 10 MB, and a Python function may use 500 MB of memory. Child processes are killed at the
    timeout, and at the end of the run.
    """

    beside: ClassVar[bool] = True
    type: Literal["action", "probe"] = "action"
    """Chaos Toolkit activity type."""
    _step: str = PrivateAttr(default="activity")

    @model_validator(mode="before")
    @classmethod
    def _refuse_tolerance(cls, value: Any) -> Any:
        if isinstance(value, dict) and "tolerance" in value:
            text = "an activity's result is not checked: 'tolerance' belongs to a 'probe' in 'expect'"
            raise problem("tolerance", text)
        return value

    def of_step(self, name: str) -> Activity:
        """Return a copy that uses the step's name as its default name."""
        activity_copy = self.model_copy()
        activity_copy._step = name
        return activity_copy

    @property
    def activity(self) -> dict[str, Any]:
        """The activity as passed to Chaos Toolkit, with ``name`` and ``type`` filled in."""
        return self.to_toolkit_dict(self._step, self.type)

    @property
    def timeout_s(self) -> float:
        """The longest time that the step can take."""
        return activity_timeout_s(self.activity)

    def toolkit_activity(self) -> dict[str, Any]:
        """Return the Chaos Toolkit definition of the activity that this step runs."""
        return self.activity

    def longest_wait_s(self) -> float:
        """Return the longest time that the step can take: the activity's timeout in seconds."""
        return self.timeout_s

    def plan_headline(self, format_names: object) -> str:
        """Return the step's headline for ``plan``, which names the function, program or request."""
        return f"activity {describe_activity(self.activity)}"

    def choose(self, pool: Pool) -> Chosen:
        """Select no target nodes, because an activity runs outside the network."""
        return Chosen(())

    def claims(self) -> frozenset[str]:
        """Require evidence that the activity finished without an error."""
        return frozenset({"activity"})
