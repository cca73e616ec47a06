"""Registration of system call rules as a condition kind."""

from __future__ import annotations

from faults.agent.conditions.kind import ConditionKind
from faults.agent.conditions.syscalls.reconciler import SyscallReconciler

KIND = ConditionKind(SyscallReconciler, {})
