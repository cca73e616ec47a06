"""Registration of interrupted starts as a condition kind."""

from __future__ import annotations

from faults.agent.conditions.interrupted_starts.reconciler import StartInterrupter
from faults.agent.conditions.kind import ConditionKind

KIND = ConditionKind(StartInterrupter, {})
