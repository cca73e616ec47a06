"""Decides in O(n log n) whether a history of registers is linearizable. Pure.

No value is written twice, so each read names its write and no search is needed (Gibbons and Korach, "Testing
Shared Memories", 1997). A write, the compare-and-sets that build on it and the reads of their values form a
*chain*. The order inside a chain is fixed, and no other operation can take effect in the middle of one. A
history is linearizable unless a chain's order contradicts real time, or two chains must precede each other.

A rejected compare-and-set has no effect and, as in Jepsen, is no evidence of the register's value: a store
may also reject it because of contention. ``needless_rejection`` finds one whose value certainly matched.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Sequence
from functools import partial
from math import inf
from operator import attrgetter, itemgetter
from typing import Literal, NamedTuple

from faults.agent.workload.register_operations import CAS, CONFLICT, OK, READ, UNKNOWN, WRITE
from runner.workload.operations import Operation

Value = str | None
Kind = Literal["order", "lost_update", "unwritten", "rejected"]


class Anomaly(NamedTuple):
    """A few operations on one register that have no valid order, sorted by their start."""

    kind: Kind
    operations: tuple[Operation, ...]

    @property
    def key(self) -> str:
        """The register."""
        return self.operations[0].key

    @property
    def t(self) -> float:
        """The time at which the last of the operations began."""
        return self.operations[-1].start


class _Chain(NamedTuple):
    first_end: float
    last_start: float
    root: Value


_NO_READS = (inf, -inf)
"""The earliest end and the latest start of the reads of a value that was never read."""

_Candidate = tuple[float, Callable[[], Anomaly]]
"""The approximate time of an anomaly, and a function that collects its operations in linear time."""


def anomalies(operations: Iterable[Operation]) -> list[Anomaly]:
    """Return an early anomaly of each register that is not linearizable, in order of time.

    Registers start empty. Each value must be written at most once, and a compare-and-set must expect a value.
    Operations whose intervals touch are concurrent.
    """
    by_key: dict[str, list[Operation]] = defaultdict(list)
    for operation in operations:
        by_key[operation.key].append(operation)
    found: list[Anomaly] = []
    for operations_of_key in by_key.values():
        # A candidate is (time, function that builds the anomaly). Building is slow, so build only one.
        earliest = min(_Register(operations_of_key).candidates(), key=itemgetter(0), default=None)
        if earliest is not None:
            _, build_anomaly = earliest
            found.append(build_anomaly())
    return sorted(found, key=lambda anomaly: anomaly.t)


def needless_rejection(operations: Sequence[Operation]) -> Operation | None:
    """Return a compare-and-set that was rejected although the register certainly had the expected value.

    No value is written twice, so a register that had a value before a request and after its response had it
    throughout. A rejection that another order of concurrent operations explains is not returned.
    """
    # For each (key, value): the time by which the register had taken that value, and the latest time at which
    # it certainly still had it.
    first_known_at: dict[tuple[str, Value], float] = {}
    last_held_at: dict[tuple[str, Value], float] = {}
    successes = (operation for operation in operations if operation.outcome == OK)
    for operation in successes:
        register_value = operation.key, operation.value
        first_known_at[register_value] = min(operation.end, first_known_at.get(register_value, inf))
        # A read saw its own value, and a compare-and-set the value that it expected.
        if operation.kind != WRITE:
            observed = (operation.key, operation.expected) if operation.kind == CAS else register_value
            last_held_at[observed] = max(operation.start, last_held_at.get(observed, -inf))

    rejections = (operation for operation in operations if operation.outcome == CONFLICT)
    for rejection in rejections:
        expected = rejection.key, rejection.expected
        held_from = first_known_at.get(expected, inf)
        held_until = last_held_at.get(expected, -inf)
        if held_from < rejection.start and rejection.end < held_until:
            return rejection
    return None


def _deadline(operation: Operation) -> float:
    """Return the latest time at which an operation can take effect."""
    return operation.end if operation.outcome == OK else inf


class _Register:
    """The operations on one key, grouped by value."""

    def __init__(self, operations: Sequence[Operation]) -> None:
        """Index one register's operations: the write of each value, and the time span of its reads."""
        self._operations = operations
        self._writers: dict[Value, Operation] = {}
        self._read_spans: dict[Value, list[float]] = {}
        """Value → the earliest end and the latest start of its reads."""
        self._replaced_by: dict[Value, Operation] = {}
        """Value → the compare-and-set that replaced it."""
        self._roots: list[Value] = [None]
        """The values at which a chain of compare-and-sets can start: None (empty), and plain writes."""
        writers, read_spans = self._writers, self._read_spans
        for operation in operations:
            start, end, kind, _, value, _, outcome, _ = operation
            if kind != READ:
                writers[value] = operation
            elif outcome == OK:
                span = read_spans.get(value)
                if span is None:
                    read_spans[value] = [end, start]
                    continue
                earliest_end, latest_start = span
                if end < earliest_end:
                    span[0] = end
                if start > latest_start:
                    span[1] = start

    def candidates(self) -> Iterator[_Candidate]:
        """Yield each violation of linearizability, as its time and a function that builds the anomaly.

        First link the operations into chains. A chain is a plain write (its root), the compare-and-sets that
        build on it, and the reads of their values. Then check the order within each chain, and the order
        between the chains. Finally, look for compare-and-sets that form a cycle and so have no root.
        """
        yield from self._link_writes()
        chains: list[_Chain] = []
        for root in self._roots:
            if candidate := self._follow_chain(root, chains):
                yield candidate
        yield from self._overlaps(chains)
        yield from self._cycles()

    def _link_writes(self) -> Iterator[_Candidate]:
        """Work out which write replaced which value, and yield the anomalies that this reveals.

        Each plain write is added to ``_roots``. Each compare-and-set is stored in ``_replaced_by``, under the
        value that it replaced. Only writes that certainly took effect are linked, because nothing depends on
        the others.

        Two anomalies can show here: a value was observed although no write of it can have succeeded, or two
        compare-and-sets replaced the same value.
        """
        writers = self._writers
        # The values that were certainly in the register: those that were acknowledged or read.
        certain_values = [value for value, writer in writers.items() if writer.outcome == OK]
        certain_values += self._read_spans
        seen: set[Value] = {None}
        for value in certain_values:  # grows while it is traversed
            if value in seen:
                continue
            seen.add(value)
            writer = writers.get(value)
            if writer is None or writer.outcome not in (OK, UNKNOWN):
                first_read_end = self._read_spans[value][0] if value in self._read_spans else inf
                yield first_read_end, partial(self._never_written, value)
            elif writer.kind == WRITE:
                self._roots.append(value)
            elif writer.expected in self._replaced_by:  # another compare-and-set replaced the same value
                rival = self._replaced_by[writer.expected]
                yield max(rival.start, writer.start), partial(self._lost_update, rival, writer)
            else:
                self._replaced_by[writer.expected] = writer
                # This compare-and-set took effect, so the value that it expected was in the register too.
                certain_values.append(writer.expected)

    def _follow_chain(self, value: Value, chains: list[_Chain]) -> _Candidate | None:
        """Check that the order of the chain that starts at ``value`` agrees with real time.

        A chain is a write and the compare-and-sets that build on it, such as a → b → c, with the reads of
        those values. For example, a read of "a" must not begin after a read of "b" has ended.

        Return an anomaly candidate for the first such contradiction. If there is none, append the chain to
        ``chains``, for the comparison with other chains, and return None.
        """
        root = value
        writer = self._writers.get(value)
        # The earliest end and the latest start of the chain's operations so far. The initial, empty value has
        # no writer: it exists before all operations.
        first_end = inf if writer else -inf
        last_start = -inf
        while True:
            first_read_end, last_read_start = self._read_spans.get(value, _NO_READS)
            # The value was certainly in the register once its write was acknowledged or a read returned it.
            present_by = writer.end if writer and writer.outcome == OK else inf
            if first_read_end < present_by:
                present_by = first_read_end
            # That cannot be before its own write began, or before an operation on an earlier value began.
            if writer and writer.start > last_start:
                last_start = writer.start
            if present_by < last_start:
                return present_by, partial(self._reversal, root, value, present_by)

            if present_by < first_end:
                first_end = present_by
            if last_read_start > last_start:
                last_start = last_read_start
            # Continue with the compare-and-set that replaced the value, if there is one.
            if (writer := self._replaced_by.get(value)) is None:
                chains.append(_Chain(first_end, last_start, root))
                return None
            value = writer.value

    def _overlaps(self, chains: list[_Chain]) -> Iterator[_Candidate]:
        """Yield an anomaly candidate for the first two chains that interleave in time, if any.

        A chain is a write with the compare-and-sets and reads that depend on it. One chain must finish before
        the next takes effect. For example, "write a, write b, read a", one after the other, is impossible.

        The chains are visited in the order of their first completed operation. Each is compared only with
        ``longest``: the earlier chain whose last operation starts latest.
        """
        chains.sort(key=attrgetter("first_end"))
        longest = _Chain(first_end=inf, last_start=-inf, root=None)
        for chain in chains:
            # Two chains interleave if each has an operation that ends before one of the other starts.
            if chain.first_end < longest.last_start and longest.first_end < chain.last_start:
                yield chain.first_end, partial(self._interleaving, longest, chain)
                return
            # If all of a chain's operations overlap, it fits into one instant and encloses no other chain.
            spans_time = chain.first_end < chain.last_start
            if chain.last_start > longest.last_start and spans_time:
                longest = chain

    def _cycles(self) -> Iterator[_Candidate]:
        """Yield an anomaly candidate for each cycle of compare-and-sets that replaced each other's values."""
        remaining = dict(self._replaced_by)
        # ``remaining`` maps a value to the compare-and-set that replaced it. Those that descend from a plain
        # write or from the empty register (a root) are in no cycle, so discard them.
        for value in self._roots:
            while (writer := remaining.pop(value, None)) is not None:
                value = writer.value
        # Follow the successors of any other compare-and-set. They form a cycle if the last one wrote the
        # value that the first one expected.
        while remaining:
            _, first = remaining.popitem()
            path = [first]
            while (writer := remaining.pop(path[-1].value, None)) is not None:
                path.append(writer)
            if path[-1].value == first.expected:
                last_start = max(operation.start for operation in path)
                yield last_start, partial(self._anomaly, "order", *path)

    def _anomaly(self, kind: Kind, *operations: Operation | None) -> Anomaly:
        """Build an anomaly from these operations, ignoring any that is None.

        The anomaly must be convincing without the rest of the history. A write with an unknown outcome, such
        as a timeout, may never have taken effect. So unless one of the operations observed that write's
        value, an operation that did is added as proof.
        """
        present = [operation for operation in operations if operation is not None]
        evidence = list(dict.fromkeys(present))  # without duplicates
        # A successful read observes the value that it returned, and a compare-and-set the one it expected.
        observed = {
            operation.value if operation.kind == READ else operation.expected
            for operation in evidence
            if operation.outcome == OK
        }
        for operation in evidence:  # also visits the added proofs, which may need a proof of their own
            if operation.outcome == UNKNOWN and operation.value not in observed:
                observed.add(operation.value)
                if proof := self._observing_operation(operation.value):
                    evidence.append(proof)
        distinct = dict.fromkeys(evidence)
        return Anomaly(kind, tuple(sorted(distinct, key=attrgetter("start", "end", "kind"))))

    def _observing_operation(self, value: Value) -> Operation | None:
        """Return an operation that proves that the register had ``value``, or None.

        That is the successful read of the value that ended first. If the value was never read, it is the
        compare-and-set that replaced the value.
        """
        if value not in self._read_spans:
            return self._replaced_by.get(value)
        reads = (read for read in self._operations if read.kind == READ and read.outcome == OK)
        return min((read for read in reads if read.value == value), key=lambda read: read.end)

    def _never_written(self, value: Value) -> Anomaly:
        """Build the anomaly of a value that was observed, although no write of it can have taken effect."""
        writer = self._writers.get(value)
        return self._anomaly("rejected" if writer else "unwritten", writer, self._observing_operation(value))

    def _lost_update(self, *rivals: Operation) -> Anomaly:
        """Build the anomaly of two compare-and-sets that both replaced the same value."""
        return self._anomaly("lost_update", self._writers.get(rivals[0].expected), *rivals)

    def _chain_members(self, root: Value) -> tuple[list[Operation], dict[Value, int]]:
        """Return the operations on the value ``root`` and on its successors by compare-and-set.

        Also returns each value's position in that chain. Failed reads are left out.
        """
        positions, value = {root: 0}, root
        while (writer := self._replaced_by.get(value)) is not None:
            value = writer.value
            positions[value] = len(positions)
        members = (operation for operation in self._operations if operation.value in positions)
        usable = [operation for operation in members if operation.kind != READ or operation.outcome == OK]
        return usable, positions

    def _with_connecting_writes(
        self, positions: dict[Value, int], *ends: Operation
    ) -> list[Operation | None]:
        """Return the operations ``ends``, followed by the writes that show how their values are ordered.

        ``positions`` numbers the values in the order in which compare-and-sets replaced them. For example,
        with the order a → b → c → d and operations on "a" and "c", the writes of "a", "b" and "c" are added.
        The initial, empty value has no write, and gives None.
        """
        indexes = [positions[operation.value] for operation in ends]
        connecting_values = list(positions)[min(indexes) : max(indexes) + 1]
        return [*ends, *map(self._writers.get, connecting_values)]

    def _reversal(self, root: Value, value: Value, end: float) -> Anomaly:
        """Build the anomaly of two operations that ran in the opposite order to that of their values.

        Compare-and-sets put the values from ``root`` on in a fixed order, the chain. For example, "b"
        replaced "a", and a read of "b" ended before a read of "a" began. Then ``value`` is "b", and ``end``
        is the time at which the read of "b" ended.
        """
        members, positions = self._chain_members(root)
        early = next(
            operation for operation in members if operation.value == value and _deadline(operation) == end
        )
        # Find the operations that must take effect before ``early``, but began after it had ended.
        too_late: list[Operation] = []
        for operation in members:
            is_on_earlier_value = positions[operation.value] < positions[value]
            writes_value = operation.value == value and operation.kind != READ
            if (is_on_earlier_value or writes_value) and operation.start > end:
                too_late.append(operation)
        late = min(too_late, key=lambda operation: operation.start)
        return self._anomaly("order", *self._with_connecting_writes(positions, early, late))

    def _interleaving(self, outer: _Chain, inner: _Chain) -> Anomaly:
        """Build the anomaly of two chains that would each have to precede the other.

        A chain is a write with the compare-and-sets and reads that depend on it. For example, in "write a,
        write b, read a", the ``outer`` chain of "a" has operations both before and after the ``inner`` chain
        of "b". The anomaly consists of a few such operations from each chain.
        """
        # Pick an operation of ``outer`` that ends before one of ``inner`` starts, and an operation that
        # starts after one of ``inner`` has ended.
        early_end, late_start, outer_operations = self._pick_early_and_late(
            outer.root, ends_before=inner.last_start, starts_after=inner.first_end
        )
        # Pick the operations of ``inner`` that prove those two orderings.
        _, _, inner_operations = self._pick_early_and_late(
            inner.root, ends_before=late_start, starts_after=early_end
        )
        return self._anomaly("order", *outer_operations, *inner_operations)

    def _pick_early_and_late(
        self, root: Value, ends_before: float, starts_after: float
    ) -> tuple[float, float, list[Operation | None]]:
        """Pick two operations of a chain, to show that it was in use both before and after another chain.

        The chain consists of the value ``root`` and the values that replaced it by compare-and-set. The early
        operation ends before ``ends_before``, and the late one starts after ``starts_after``.

        Return the end of the early operation, the start of the late one, and the evidence: both operations
        and the writes that connect their values.
        """
        members, positions = self._chain_members(root)
        late = min(
            (operation for operation in members if operation.start > starts_after),
            key=lambda operation: operation.start,
        )
        # A read of the empty register needs no early operation: the register was empty from the start.
        if late.value is None:
            return -inf, late.start, [late]
        # To keep the evidence small, take the operation nearest to ``late`` in the chain, preferably a write.
        early = min(
            (operation for operation in members if _deadline(operation) < ends_before),
            key=lambda operation: (
                abs(positions[operation.value] - positions[late.value]),
                operation.kind == READ,
            ),
        )
        return early.end, late.start, self._with_connecting_writes(positions, early, late)
