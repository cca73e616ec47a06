"""The checks of the whole run, less the failures that evidence places in the steps of a waiver.

A waiver with ``steps`` applies during each such step and the recovery from it. It ends when the next step
begins, unless that step overlaps the waived one. After the last step, it ends at the final stop.

Some damage may show only later. A waiver covers it only if it is dated inside the waived steps, with no other
fault active:

- ``nothing_lost`` and ``nothing_twice`` are dated by the time of the write, and by reading all writes back
  before and after a waived step. The next step waits for that read-back, for ``find.within`` or longer if
  writes are missing. A step with ``at`` or ``when`` waits only if it has ``after_recovery``.
- ``no_conflict`` is dated by when each side finalized its block.
- ``linearizable`` is dated between the register's last read before the anomaly, and the anomaly's last
  operation.

Any other damage is a violation. If another fault overlaps the waived step, name both, as the standard gate
does for the disk stall that prepares its power loss. ``same_execution`` cannot be dated, so its waiver
applies only to a trial in which it names every step.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from math import inf

from faults.agent.workload.register_operations import CONFLICT, OK, READ, UNKNOWN, UNSENT, WRITE
from faults.fields import Targets
from runner.evidence.decision.view import View
from runner.evidence.decision.waived_steps import WaivedSteps
from runner.evidence.finality.blocks.block_ledger import Ledger
from runner.evidence.finality.rules.conflicts import Conflicts, arose_between
from runner.evidence.finality.rules.lost_finality import Loss
from runner.evidence.findings.evidence import Evidence
from runner.evidence.findings.share import names
from runner.predicates.chain.chain_safety import NoConflict
from runner.predicates.service.linearizable import Linearizable
from runner.predicates.service.workload import NothingLost, NothingTwice
from runner.workload.bitset import Bitset
from runner.workload.history import Stream, WorkloadHistory
from runner.workload.linearizability import Anomaly, anomalies
from runner.workload.operations import Operation
from runner.workload.read_back import InterimReadBack, MissingWrites, WritesByStream
from runner.workload.register_history import RegisterHistory

REPORT_DELAY_S = 2.0
"""The time after which the runner knows of an acknowledgement."""
Writes = Mapping[str, WritesByStream]


def _with_waiver(evidence: Evidence, steps: Sequence[str]) -> Evidence:
    waived = names([f"'{step}'" for step in steps])
    if evidence.counterexample:
        text = f"the waiver does not apply, because that was not seen to happen in {waived}"
        return replace(evidence, counterexample=f"{evidence.counterexample}; {text}")
    return replace(evidence, summary=evidence.summary and f"{evidence.summary} (waived in {waived})")


class NothingElseLost(NothingLost):
    """``nothing_lost``, apart from the writes that disappeared in the waived ``steps``."""

    steps: tuple[str, ...]

    def examine_load(self, load: WorkloadHistory, view: View) -> Evidence:
        """Name the waiver."""
        return _with_waiver(super().examine_load(load, view), self.steps)

    def waived_steps(self) -> Sequence[str]:
        """Return ``steps``."""
        return self.steps

    def losses(self, load: WorkloadHistory, view: View) -> MissingWrites:
        """Leave out the waived losses."""
        losses = super().losses(load, view)
        lost, wrong = (
            _unwaived(writes, load, view, self.steps, kind)
            for writes, kind in ((losses.lost, "lost"), (losses.wrong, "wrong"))
        )
        return replace(losses, lost=lost, wrong=wrong)


class NothingElseTwice(NothingTwice):
    """``nothing_twice``, apart from the duplicates that appeared in the waived ``steps``."""

    steps: tuple[str, ...]

    def examine_load(self, load: WorkloadHistory, view: View) -> Evidence:
        """Name the waiver."""
        return _with_waiver(super().examine_load(load, view), self.steps)

    def waived_steps(self) -> Sequence[str]:
        """Return ``steps``."""
        return self.steps

    def duplicates(self, load: WorkloadHistory, view: View) -> Writes:
        """Leave out the waived duplicates."""
        return _unwaived(super().duplicates(load, view), load, view, self.steps, "twice")


def _unwaived(writes: Writes, load: WorkloadHistory, view: View, steps: Sequence[str], kind: str) -> Writes:
    if kind not in load.unwaived or not load.run_has_finished:
        waived, left = WaivedSteps(view.memory.steps(), steps), dict[str, dict[int, Bitset]]()
        for reader, by_stream in writes.items():
            for index, numbers in by_stream.items():
                stream = load.streams[load.nodes[index]]
                own = (n for n in numbers if not _is_waived(waived, load, reader, stream, n, kind))
                if remaining := Bitset((n, n) for n in own):
                    left.setdefault(reader, {})[index] = remaining
        load.unwaived[kind] = left
    return load.unwaived[kind]


def _is_waived(
    waived: WaivedSteps, load: WorkloadHistory, reader: str, stream: Stream, number: int, kind: str
) -> bool:
    """Date the damage to a write between the last read-back that showed none, and the next that did."""

    def has(writes: WritesByStream | None) -> bool:
        return number in (writes or {}).get(stream.number, ())

    def has_not_reached(read: InterimReadBack) -> bool:
        return not has(read.of) and read.at < sent_at + load.timeout + REPORT_DELAY_S

    sent_at, intact_at, damaged_at = stream.due(number), -inf, inf
    for read in (one for one in load.interim_read_backs if reader in one.missing):
        if has((read.twice if kind == "twice" else read.missing).get(reader)):
            damaged_at = min(damaged_at, read.at)
        elif has(read.of) and not has(read.unconfirmed.get(reader)):
            intact_at, damaged_at = read.at, inf
        elif damaged_at == inf and has_not_reached(read):
            intact_at = read.at
    return waived.cover(intact_at, damaged_at) or waived.cover(sent_at, damaged_at, was_intact=False)


class OtherwiseLinearizable(Linearizable):
    """``linearizable``, apart from the anomalies that arose in the waived ``steps``."""

    steps: tuple[str, ...]

    def examine_load(self, load: WorkloadHistory, view: View) -> Evidence:
        """Name the waiver."""
        return _with_waiver(super().examine_load(load, view), self.steps)

    def anomalies(self, history: RegisterHistory, view: View) -> list[Anomaly]:
        """Return an anomaly of each register that has one outside the waived steps."""
        waived = WaivedSteps(view.memory.steps(), self.steps)
        by_key: dict[str, list[Operation]] = {one.key: [] for one in history.anomalies}
        for operation in history.checked_operations if by_key else ():
            by_key.get(operation.key, []).append(operation)
        found = (next(_unwaived_anomalies(operations, waived), None) for operations in by_key.values())
        return sorted(filter(None, found), key=lambda anomaly: anomaly.t)


def _unwaived_anomalies(operations: Sequence[Operation], waived: WaivedSteps) -> Iterator[Anomaly]:
    """A check reports one anomaly of a register, so search again before and after each waived one."""
    periods = [(-inf, inf)]
    while periods:
        start, end = periods.pop()
        for anomaly in anomalies(_binding_between(operations, start, end)):
            reads = (one for one in operations if one.kind == READ and one.outcome == OK)
            intact_at = max((one.start for one in reads if one.end < anomaly.t), default=-inf)
            if start < anomaly.t < end and waived.cover(intact_at, anomaly.t):
                periods += [(anomaly.t, end), (start, anomaly.t)]
            else:
                yield anomaly


def _binding_between(operations: Iterable[Operation], start: float, end: float) -> Iterator[Operation]:
    """Yield a period's operations, and the other writes as if they might take effect at any later time."""
    for operation in operations:
        if start < operation.start < end:
            yield operation
        elif operation.kind != READ and operation.outcome not in (CONFLICT, UNSENT):
            yield operation._replace(kind=WRITE, expected=None, outcome=UNKNOWN)


class NoOtherConflict(NoConflict):
    """``no_conflict``, apart from the blocks that were finalized in the waived steps."""

    waivers: tuple[tuple[tuple[str, ...], tuple[str, ...]], ...]
    """The steps and the nodes of each waiver; no nodes means all."""

    def examine(self, view: View) -> Evidence:
        """Name the waivers."""
        steps = dict.fromkeys(step for own, _ in self.waivers for step in own)
        return _with_waiver(super().examine(view), list(steps))

    def conflicts(self, view: View, ledger: Ledger) -> Conflicts:
        """Leave out the waived nodes of each conflict that arose in a waived step."""
        left, waivers = {}, list(self._waivers(view))
        for height, sides in super().conflicts(view, ledger).items():
            since, until = arose_between(view, self.fact, height, sides, ledger.reports[height])
            excused = {node for steps, nodes in waivers if steps.cover(since, until) for node in nodes}
            own = {digest: [node for node in side if node not in excused] for digest, side in sides.items()}
            if sum(map(bool, own.values())) > 1:
                left[height] = {digest: side for digest, side in own.items() if side}
        return left

    def excuses(self, loss: Loss, view: View) -> bool:
        """Return whether the restart that took final blocks was waived for all its nodes."""
        blackout = loss.blackout
        return any(
            steps.cover(blackout.start, blackout.resumed) and nodes.issuperset(blackout.heights)
            for steps, nodes in self._waivers(view)
        )

    def _waivers(self, view: View) -> Iterator[tuple[WaivedSteps, set[str]]]:
        for_all = [step for steps, nodes in self.waivers if not nodes for step in steps]
        for steps, nodes in self.waivers:
            targets = view.targets(Targets(of=nodes)) if nodes else view.roster.names
            yield WaivedSteps(view.memory.steps(), [*steps, *for_all]), set(targets)
