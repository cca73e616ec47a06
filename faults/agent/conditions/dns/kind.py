"""Registration of DNS failures as a condition kind."""

from __future__ import annotations

from faults.agent.conditions.dns.reconciler import DnsReconciler, undo_dns
from faults.agent.conditions.kind import ConditionKind

KIND = ConditionKind(lambda host: DnsReconciler(host.emit, host.nodes, host.undo), {"names": undo_dns})
