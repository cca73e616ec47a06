"""An nftables table in one network namespace whose rules apply only until the lease expires.

The first rule checks the set ``alive``, whose elements time out unless they are renewed. After that, the
table accepts all packets. The table's comment (``note``) identifies its owner. This module creates, renews,
checks and removes the table; callers supply its other contents.
"""

from __future__ import annotations

import os
from collections.abc import Sequence

from faults.agent import lab_network
from faults.agent.discovery.location import NodeLocation, in_namespace, namespace_of
from faults.agent.kernel import nft

FAMILY = nft.NFPROTO_INET
_ALIVE = ("alive", 1)
_PROTOCOLS = [bytes([nft.NFPROTO_IPV4]), bytes([nft.NFPROTO_IPV6])]


class LeasedTable:
    """A leased nftables table. Its methods raise OSError.

    In messages, ``where`` names the namespace, and ``rules`` and ``kept`` describe the table's purpose.
    """

    def __init__(
        self,
        name: str,
        note: str,
        place: lab_network.LabLocation | NodeLocation,
        node: str,
        *,
        rules: str,
        kept: str,
    ) -> None:
        """Connect to nftables in the network namespace of ``node``, whose location is ``place``.

        ``name`` is the table and ``note`` its ownership comment. In messages, ``rules`` describes its rules
        and ``kept`` what its lease keeps active.
        """
        self.inode = place.inode
        self.where = f"the network namespace of {node}"
        self.damaged: str | None = None
        """The external modification that the last check found, if any."""
        self._name, self._owner_comment, self._rules_label, self._lease_label = name, note, rules, kept
        with in_namespace(place.namespace):
            self.nft = nft.Nft()
        self._rules: list[bytes] = []
        self._generation = -1

    def foreign_owner(self) -> str | None:
        """Return the owner of a conflicting table with the same name, or None if there is none."""
        owner = self.nft.table_comment(self._name, family=FAMILY)
        if owner in (None, self._owner_comment):  # there is no such table, or it is this owner's
            return None
        return owner or "unknown owner"  # the table has no comment

    def make(self, commands: Sequence[bytes], left_s: float) -> None:
        """Recreate the table from these commands, with ``left_s`` seconds of lease remaining."""
        add_table = nft.table(self._name, family=FAMILY, note=self._owner_comment)
        lease = self._lease_commands(left_s) if left_s > 0 else []
        # Adding the table first lets the deletion succeed even if the table did not exist.
        self.nft.commit(
            [add_table, nft.delete_table(self._name, family=FAMILY), add_table, *commands, *lease]
        )
        self._rules = self.nft.rules(self._name, family=FAMILY)
        self._generation = self.nft.generation()
        self.damaged = None

    def extend(self, commands: Sequence[bytes]) -> None:
        """Add sets and rules to the intact table."""
        self.nft.commit(commands)
        self._rules = self.nft.rules(self._name, family=FAMILY)
        self._generation += 1

    def replace(self, batch: bytes) -> None:
        """Commit a prepared update of the sets. Raises FileNotFoundError if the table is gone."""
        self.nft.commit_prepared(batch)
        self._generation += 1  # so that this commit is not taken for an external change

    def renew(self, seconds: float) -> None:
        """Renew the lease for ``seconds``. Raises FileNotFoundError if the table is gone."""
        flush = nft.flush(self._name, _ALIVE[0], family=FAMILY)
        self.nft.commit([flush, *self._lease_commands(seconds)])
        self._generation += 1  # so that this commit is not taken for an external change

    def _lease_commands(self, seconds: float) -> list[bytes]:
        """Build the commands that fill the ``alive`` set with elements that expire after ``seconds``."""
        timeout_ms = max(1, int(seconds * 1000))
        return nft.elements(self._name, _ALIVE[0], _PROTOCOLS, timeout_ms=timeout_ms, family=FAMILY)

    def check(self, alive: bool) -> str | None:
        """Describe any external modification of the table.

        This is cheap while the ruleset generation is unchanged. ``alive`` means that a lease is active, so
        the set ``alive`` must not be empty.
        """
        generation = self.nft.generation()
        if generation != self._generation:
            self.damaged = self._describe_damage(alive)
            if not self.damaged:
                self._generation = generation
        return self.damaged

    def _describe_damage(self, has_lease: bool) -> str | None:
        """Describe the first difference between the kernel's table and the installed one, if any."""
        if not self.nft.has_table(self._name, family=FAMILY):
            return f"the nftables table {self._name} is gone from {self.where}"
        if self.nft.rules(self._name, family=FAMILY) != self._rules:
            return f"the nftables rules {self._rules_label} were changed by another program in {self.where}"
        try:
            if change := self._changed():
                return change
            if has_lease and not self.nft.contents(self._name, _ALIVE[0], family=FAMILY):
                return f"the nftables lease element for {self._lease_label} is gone from {self.where}"
        except FileNotFoundError:
            return f"one of Seatrial's nftables sets is gone from {self.where}"
        return None

    def _changed(self) -> str | None:
        """Describe any modification of set contents. Tables with further sets override this."""
        return None

    def remove(self) -> None:
        """Delete the table if it has this owner's comment, and release the namespace."""
        try:
            _delete_if_owned(self.nft, self._name, self._owner_comment)
        finally:
            self.nft.close()


def alive_set(name: str) -> bytes:
    """Return the command that creates a table's ``alive`` set."""
    return nft.new_set(name, *_ALIVE, (nft.TYPE_NFPROTO, 1), flags=nft.SET_TIMEOUT, family=FAMILY)


def unless_alive() -> list[bytes]:
    """Return the expressions of the first rule, which accepts all packets after lease expiry."""
    register = nft.REG32_00
    return [nft.load_protocol(register), nft.lookup(*_ALIVE, register, missing=True), nft.verdict(nft.ACCEPT)]


def remove_from(inode: int, name: str, note: str) -> None:
    """Delete the table with this name and comment, if it and the namespace exist. Raises OSError."""
    namespace = namespace_of(inode)
    if namespace is None:
        return
    try:
        with in_namespace(namespace):
            client = nft.Nft()
    finally:
        os.close(namespace)
    try:
        _delete_if_owned(client, name, note)
    finally:
        client.close()


def _delete_if_owned(client: nft.Nft, name: str, owner_comment: str) -> None:
    if client.table_comment(name, family=FAMILY) == owner_comment:
        client.commit([nft.delete_table(name, family=FAMILY)])
