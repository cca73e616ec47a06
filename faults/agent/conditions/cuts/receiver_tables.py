"""Partitions enforced in each receiver's network namespace, whether private or shared.

Each namespace that must drop packets gets one nftables table (``ruleset``) early in the prerouting hook. The
table is created when a partition is scheduled and removed when none remains. At the scheduled time, only the
set contents (``set_elements``) are replaced.
"""

from __future__ import annotations

import os
from collections.abc import Mapping

from faults.agent.conditions.cuts.desired_partitions import DesiredPartitions
from faults.agent.conditions.cuts.reject_chain import UNSUPPORTED
from faults.agent.conditions.cuts.ruleset import (
    ALL_SETS,
    SETS,
    TABLE,
    batch,
    owner_comment,
    reject_ruleset,
    ruleset,
)
from faults.agent.conditions.cuts.set_elements import Sets, wanted_sets
from faults.agent.conditions.leased_table import FAMILY, LeasedTable
from faults.agent.discovery.location import NodeLocation
from faults.agent.kernel import nft
from faults.agent.undo import UndoLog


class ForeignTableError(ValueError):
    """A namespace has a table with Seatrial's table name that does not belong to this run."""


class ReceiverTable(LeasedTable):
    """The partition table in one network namespace. ``contents`` records what its sets contain."""

    def __init__(self, run: str, undo: UndoLog, place: NodeLocation, spare: tuple[str, int] | None) -> None:
        """Prepare the table of the run ``run`` for the namespace of the node at ``place``.

        ``spare`` is the (client address, server port) of the runner's SSH connection. In a shared namespace,
        that connection is never blocked.
        """
        super().__init__(
            TABLE, owner_comment(run), place, place.name, rules="for partitions", kept="the partitions"
        )
        self._run = run
        self._control_connection = spare if place.shared else None
        self._undo = undo
        self._undo_record = 0
        self._can_reject = False
        self.contents: Sets = {}

    def install(self, left_s: float) -> None:
        """Recreate the table with empty sets and ``left_s`` seconds of lease.

        Raises OSError, or ForeignTableError if another run's table exists.
        """
        if owner := self.foreign_owner():
            raise ForeignTableError(
                f"{self.where} already has an nftables table {TABLE!r} ({owner}); stop that run, or remove "
                "the table"
            )
        if not self._undo_record:
            self._undo_record = self._undo.record_undo("table", inode=self.inode, run=self._run)
        spare = self._control_connection
        self.make([*ruleset(spare), *(reject_ruleset(spare) if self._can_reject else ())], left_s)
        self.contents = {}

    def allow_rejects(self) -> None:
        """Add the rules for cuts that reject, which not every kernel supports. Raises ValueError."""
        if not self._can_reject and not self.check(alive=False):  # a damaged table is installed again
            try:
                self.extend(reject_ruleset(self._control_connection))
            except OSError as problem:
                raise ValueError(UNSUPPORTED.format(problem.strerror)) from None
        self._can_reject = True

    def fill(self, made: bytes, sets: Sets) -> None:
        """Commit the prepared transaction ``made``, and remember ``sets`` as the table's contents.

        The table must exist.
        """
        self.replace(made if self.contents.keys() <= SETS.keys() else batch(sets, ALL_SETS))
        self.contents = sets

    def _changed(self) -> str | None:
        """Return a message if the sets in the kernel differ from the committed ones, otherwise None."""
        for name in ALL_SETS if self._can_reject else SETS:
            actual = self.nft.contents(TABLE, name, family=FAMILY).keys()
            committed = self.contents.get(name, frozenset())
            if actual != committed:
                return f"the nftables set of partitions was changed by another program in {self.where}"
        return None

    def remove(self) -> None:
        """Delete the table if it exists and belongs to this run, and release the namespace."""
        super().remove()
        self._undo.done(self._undo_record)


class PreparedSets:
    """Precomputed sets by namespace inode. ``view`` is the version of the node locations used."""

    __slots__ = ("batches", "sets", "view", "wanted")

    def __init__(self, wanted: DesiredPartitions, view: int, sets: Mapping[int, Sets]) -> None:
        self.wanted = wanted
        self.view = view
        self.sets = sets
        self.batches = {inode: batch(namespace_sets) for inode, namespace_sets in sets.items()}


class ReceiverPartitions:
    """The partition tables of all namespaces, with the interface of ``switch_table.SwitchPartitions``.

    ``spare`` is the agent's control connection, which is never blocked: (client address, server port).
    """

    def __init__(self, run: str, undo: UndoLog, spare: tuple[str, int] | None = None) -> None:
        """Start without tables. ``spare`` is the (client address, server port) that is never blocked."""
        self._run = run
        self._undo = undo
        self._control_connection = spare
        self._tables: dict[int, ReceiverTable] = {}
        """The tables by the inode of their network namespace."""
        self._locations: Mapping[str, NodeLocation] = {}
        self._installed = PreparedSets(DesiredPartitions(), 0, {})
        self._locations_version = 0
        self._lease_expiry = 0.0

    @staticmethod
    def works() -> bool:
        """Return whether the kernel supports nftables."""
        try:
            client = nft.Nft()
        except OSError:
            return False
        try:
            return client.generation() >= 0
        except OSError:
            return False
        finally:
            client.close()

    @property
    def cutting(self) -> bool:
        """Whether a partition is active, even if none of the affected nodes is present."""
        return bool(self._installed.wanted)

    def prepare(
        self, wanted: DesiredPartitions, places: Mapping[str, NodeLocation], now: float
    ) -> PreparedSets:
        """Precompute the nftables sets for the partitions ``wanted``, and create the tables that they need.

        ``places`` holds the nodes' locations. Raises ValueError (indistinguishable nodes, an undeclared port,
        another run's table), KeyError for a node that is not in ``places``, or OSError.
        """
        self._locations = places
        prepared = PreparedSets(wanted, self._locations_version, wanted_sets(wanted, places))
        for name in sorted(set(wanted.names())):
            location = places[name]
            if location.inode in prepared.sets and location.inode not in self._tables:
                self._install_table(location, now)
        for inode, table in self._tables.items():
            if prepared.sets.get(inode, {}).keys() - SETS.keys():
                table.allow_rejects()
        return prepared

    def _install_table(self, location: NodeLocation, now: float) -> None:
        """Create the partition table in a node's namespace, with the remaining lease."""
        table = ReceiverTable(self._run, self._undo, location, self._control_connection)
        table.install(self._lease_expiry - now)
        self._tables[location.inode] = table

    def commit(self, prepared: PreparedSets, now: float) -> None:
        """Apply prepared sets, one namespace at a time, skipping namespaces that are unchanged.

        Because this is a new request, modified or missing tables are reinstalled first. If some namespaces
        fail, the rest are still updated and OSError lists the failures.
        """
        # ``view`` is the version of the node locations from which the sets were computed.
        has_node_moved = prepared.view != self._locations_version
        if has_node_moved:
            prepared = self.prepare(prepared.wanted, self._locations, now)
        self._installed = prepared
        problems = []
        for inode, table in self._tables.items():
            sets = prepared.sets.get(inode, {})
            if sets == table.contents and not table.damaged:
                continue
            try:
                self._replace(table, prepared.batches.get(inode) or batch({}), sets, now)
            except (OSError, ForeignTableError) as problem:
                problems.append(f"{table.where}: {problem}")
        for inode in prepared.sets.keys() - self._tables.keys():
            node_names = ", ".join(
                name for name, location in self._locations.items() if location.inode == inode
            )
            problems.append(f"the network namespace of {node_names or 'a node'} is gone")
        if problems:
            raise OSError("; ".join(problems))

    def _replace(self, table: ReceiverTable, transaction: bytes, sets: Sets, now: float) -> None:
        """Replace a table's contents with ``sets``, by committing their prepared nftables ``transaction``.

        A table that another program has changed (``damaged``) or deleted is reinstalled first, unless the
        sets are empty.
        """
        if not table.damaged:
            try:
                table.fill(transaction, sets)
                return
            except FileNotFoundError:  # the table was deleted
                pass
        if sets:
            table.install(self._lease_expiry - now)
            table.fill(transaction, sets)
        else:
            # Nothing must be blocked here, so forget the table's recorded contents and its damage.
            table.contents, table.damaged = {}, None

    def follow(self, places: Mapping[str, NodeLocation], now: float) -> None:
        """Reapply the active partitions after nodes changed namespace or address.

        The table is removed from namespaces that no longer contain a node. Scheduled changes are recomputed
        when they are committed. Raises as ``prepare``.
        """
        self._locations_version += 1
        self._locations = places
        occupied_inodes = {location.inode for location in self._locations.values()}
        for inode in [table_inode for table_inode in self._tables if table_inode not in occupied_inodes]:
            self._tables.pop(inode).remove()
        if self.cutting:  # a partition is active
            self.commit(self.prepare(self._installed.wanted, self._locations, now), now)

    def renew(self, seconds: float, now: float) -> float | None:
        """Extend the lease of the partitions to ``seconds`` from ``now``.

        Returns the time at which the previous lease expired, or None if it had not. A missing table is left
        for ``check`` to report. Raises OSError.
        """
        expired_at = self._lease_expiry if self._lease_expiry and self._lease_expiry < now else None
        self._lease_expiry = now + seconds
        for table in self._tables.values():
            try:
                table.renew(seconds)
            except FileNotFoundError:
                continue
        return expired_at

    def check(self) -> str | None:
        """Describe how the tables differ from what was installed, or return None.

        Cheap unless another process has changed the ruleset.
        """
        # ``alive`` means that a lease has been granted, so each table must also have its lease element.
        problems = [
            table.check(alive=bool(self._lease_expiry))
            for inode, table in self._tables.items()
            if inode in self._installed.sets
        ]
        return "; ".join(text for text in problems if text) or None

    def rest(self) -> None:
        """Remove the tables once no partition is active or scheduled. Raises OSError."""
        problems = []
        for inode in list(self._tables):
            try:
                self._tables.pop(inode).remove()
            except OSError as problem:
                problems.append(str(problem))
        if problems:
            raise OSError("; ".join(problems))

    def remove(self) -> None:
        """Delete the tables if they still exist."""
        self.rest()

    def close(self) -> None:
        """Do nothing: removing the tables has already released all resources."""


def ssh_connection() -> tuple[str, int] | None:
    """Return (client address, server port) of the agent's SSH connection, or None without SSH.

    The client port is omitted because it changes on every reconnect.
    """
    # The fields are client address, client port, server address and server port.
    fields = os.environ.get("SSH_CONNECTION", "").split()
    if len(fields) != 4 or not (fields[1].isdecimal() and fields[3].isdecimal()):
        return None
    return fields[0], int(fields[3])
