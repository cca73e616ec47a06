"""Whether all nodes and versions execute a workload's contracts alike."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from math import inf

from faults.agent.workload.evm.contract import GAS_USED, LOGS, STATUS, UNSUPPORTED, UNTESTED
from faults.agent.workload.evm.operations import DEPLOYMENT, REVERTING
from runner.evidence.decision import duties
from runner.evidence.decision.view import View
from runner.evidence.findings.evidence import Coverage, Evidence, Needs, NodeEvidence, Observed
from runner.evidence.findings.share import names
from runner.predicates.predicate import Predicate
from runner.records.cause import Cause, Observation
from runner.records.standard_checks import NotChecked
from runner.workload.execution_differences import Difference, compare
from runner.workload.executions import Execution, Executions, Series

_NAMED = 3


class SameExecution(Predicate):
    """See ``execution_differences``. ``versions`` names the version with which each node begins."""

    name = "same_execution"
    cumulative = True
    allows_no_grace = True
    load: str
    versions: Mapping[str, str]

    def needs(self) -> Needs:
        """Return the observations needed; a lost host cannot change a result."""
        return Needs(when_idle="neither")

    def _executions(self, view: View) -> Executions:
        load = view.memory.loads.get(self.load)
        return load.executions if load else Executions()

    def _differences(self, view: View) -> list[Difference]:
        executions = self._executions(view)
        return [one for one in compare(executions).differences if not _is_planned(one, executions, view)]

    def is_clean(self, view: View) -> bool:
        """Check that no result has differed."""
        return not compare(self._executions(view)).differences

    def examine(self, view: View) -> Evidence:
        """Describe the most specific difference."""
        executions, differences = self._executions(view), self._differences(view)
        first_at = min((one.at for one in differences), default=inf)
        if not differences or (first_at > view.now.t and not view.window_has_closed):
            return Evidence(summary="no execution differed", coverage=(Coverage("workloads", 1),))
        best = differences[0]
        transaction = best.second.transaction or _transaction_like(best.second, executions)
        text = f"{_subject(best)} differs" + (f" in transaction {transaction}" if transaction else "")
        if best.first.transaction not in ("", transaction):
            text += f", which repeats {best.first.transaction}"
        sides = sorted((best.first, best.second), key=lambda one: bool(executions.version(one)))
        seen = [Observation((one.node,), self._result(one, best.operation, executions)) for one in sides]
        others = _listed([one for one in differences if one.operation not in (best.operation, GAS_USED)])
        also = [Observation((), f"also different: {others}")] if others else []
        cause = Cause(
            height=best.second.height,
            workload=self.load,
            key=best.operation,
            nodes=(sides[1].node,),
            seen=(Observation((), text), *seen, *also),
        )
        return Evidence(
            counterexample=f"{text}: " + ", but ".join(f"{one.nodes[0]} {one.text}" for one in seen),
            causes=(cause,),
            occurred_at=min(max(first_at, view.since), view.now.t),
        )

    def _result(self, one: Execution, operation: str, executions: Executions) -> str:
        version = executions.version_of(one.node, one.until, one.until)
        name = self.versions.get(one.node) if version == "" else version
        where = f"in block {one.height}" if one.transaction else f"in a call at block {one.height}"
        return f"gave {one.results.get(operation, 'no result')} {where}" + (
            f" as version {name}" if name else ""
        )

    def unchecked(self, view: View) -> dict[str, NodeEvidence]:
        """Wait for each node to repeat, after the faults and with its last version, what it ran before."""
        executions = self._executions(view)
        if self._differences(view):
            return {}
        quorum, since = view.memory.quorum_at(view.now.t), duties.undisturbed_since(view)
        is_faulted = any(start <= view.now.t < end for start, end in view.memory.faults)
        working = view.running() if not is_faulted else quorum.healthy if quorum.is_healthy else ()
        return {
            node: (Observed.PENDING, text)
            for node in working
            if (text := next(self._owed(executions, node, since if since < inf else -inf), ""))
        }

    def _owed(self, executions: Executions, node: str, since: float) -> Iterator[str]:
        version, new_kinds = executions.version_of(node, inf, inf), self._new_kinds(executions, node)
        for series, own in executions.at(node):
            if not series.is_receipt and (own[-1].since < since or executions.version(own[-1]) != version):
                yield f"has not called the contract since the last fault{_error(executions, 'eth_call')}"
            elif (
                series.is_receipt and executions.version(own[0]) != version and series.suite not in new_kinds
            ):
                needed = 1 if len(executions.variants[series]) == 1 else 2
                if len({one.height for one in own[-8:] if executions.version(one) == version}) < needed:
                    error = _error(executions, series.suite)
                    yield f"has no receipt for '{series.suite}' since its upgrade{error}"

    def _new_kinds(self, executions: Executions, node: str) -> list[str]:
        """Return the transactions that a rolled-back node rejects, and that its first version never ran."""
        first = ("", self.versions.get(node, ""))
        if executions.version_of(node, inf, inf) not in first:
            return []
        return [
            series.suite
            for series, own in executions.at(node)
            if series.is_receipt and series.suite in executions.errors
            if not any(executions.version(one) in first for one in own)
        ]

    def omissions(self, view: View) -> Iterator[NotChecked]:
        """Say what the chain lacks, what never ran, and which changes count as intended."""
        executions = self._executions(view)
        if reason := _uncompared(executions, view):
            yield NotChecked(self.name, reason, "unexamined")
            return
        comparison, errors = compare(executions), executions.errors
        for changes, occasion in ((comparison.forks, "a fork"), (comparison.differences, "the planned halt")):
            if changes:
                yield NotChecked("new rules", f"{_listed(changes)} changed at {occasion}", "left_out")
        unrun = [suite for suite in executions.suites if Series(suite, True) not in executions.by_series]
        results = [one for variants in executions.variants.values() for one in variants.values()]
        supported = {name for one in results for name, value in one.items() if UNSUPPORTED not in value}
        lacking = sorted({name for one in results for name in one} - supported)
        lacking += (f"the {suite}" for suite in unrun if suite in errors)
        reasons = [f"the chain does not support {', '.join(lacking)}"] if lacking else []
        if new := sorted({suite for node in view.running() for suite in self._new_kinds(executions, node)}):
            reasons.append(f"the previous version does not support the {', the '.join(new)}")
        if failed := _always_failed(executions):
            reasons.append(f"{', '.join(failed)} failed or ran out of gas under this chain's rules")
        if unseen := [suite for suite in unrun if suite not in errors]:
            reasons.append(f"no receipt was seen for {', '.join(unseen)}")
        if unread := [
            node for node in view.running() if all(one.is_receipt for one, _ in executions.at(node))
        ]:
            reasons.append(f"{names(unread)} answered no eth_call{_error(executions, 'eth_call')}")
        yield from (NotChecked("some operations", reason, "left_out") for reason in reasons)


def _always_failed(executions: Executions) -> list[str]:
    """Name the transactions and operations that never got far enough to test anything."""
    has_worked: dict[str, bool] = {}
    for series, variants in executions.variants.items():
        for results in variants.values():
            outcomes = {name: UNTESTED not in value for name, value in results.items()}
            if series.is_receipt and series.suite != REVERTING:
                outcomes[f"the transaction '{series.suite}'"] = results.get(STATUS) != "0"
            has_worked |= {name: is_ok or has_worked.get(name, False) for name, is_ok in outcomes.items()}
    return [name for name, is_ok in has_worked.items() if not is_ok]


def _is_planned(one: Difference, executions: Executions, view: View) -> bool:
    """A version that takes over at a planned halt never executes the blocks of the previous one."""
    is_halted = not view.memory.processes.halts.spans.keys().isdisjoint((one.first.node, one.second.node))
    return is_halted and executions.version(one.first) != executions.version(one.second)


def _uncompared(executions: Executions, view: View) -> str:
    versions = {
        (node, executions.version(one))
        for nodes in executions.by_series.values()
        for node, own in nodes.items()
        for one in (own[0], own[-1])
    }
    if not versions:
        error = _error(executions, DEPLOYMENT) or _error(executions, "eth_getTransactionReceipt")
        return f"no contract ran, so execution was not compared{error}"
    honest = (node for node in view.roster.members if node not in view.now.byzantine)
    upgraded = [node for node in honest if executions.version_of(node, inf, inf) != ""]
    if upgraded and not any(
        {(node, ""), (node, executions.version_of(node, inf, inf))} <= versions for node in upgraded
    ):
        return "no node ran contracts before and after its upgrade, so execution was not compared"
    return "" if len(versions) > 1 else "only one node and version ran the contracts"


def _error(executions: Executions, what: str) -> str:
    return f" ({executions.errors[what]})" if what in executions.errors else ""


def _subject(one: Difference) -> str:
    is_general = one.operation in (STATUS, GAS_USED, LOGS)
    return f"'{one.operation}' of '{one.first.suite}'" if is_general else one.operation


def _listed(differences: Sequence[Difference]) -> str:
    subjects = [*dict.fromkeys(map(_subject, differences))]
    return ", ".join(subjects[:_NAMED]) + (f" and {len(subjects) - _NAMED} more" if subjects[_NAMED:] else "")


def _transaction_like(call: Execution, executions: Executions) -> str:
    """Return the transaction that a call repeats: the next of its suite, at which a node may be stuck."""
    receipts = (one for own in executions.by_series.get(Series(call.suite, True), {}).values() for one in own)
    nearest = min(
        receipts, key=lambda one: (one.height <= call.height, abs(one.height - call.height)), default=call
    )
    return nearest.transaction
