"""DNS failures: nftables drops the responses for selected host names in the node's namespace.

Dropping outgoing queries would return EPERM to the program, which no real outage does. Dropping incoming
responses causes a timeout, as an unreachable server would. It works alike in local and existing networks, and
for a resolver on the node's loopback. Each namespace has one table::

    table inet seatrial_dns {                       # its comment names the owning agent
        set alive { type nf_proto; flags timeout; }             # renewed with the lease
        chain input { type filter hook input priority -10;
            meta nfproto != @alive accept
            meta l4proto 17 th sport 53 goto names
            meta l4proto 6 th sport 53 goto names
        }
        chain names { … @ih … goto failed }         # one rule per name and offset
        chain failed {
            ip saddr 127.x.y.53 drop                # the server of Seatrial's own probes
            update @dropped { meta nfproto }        # the node's own lookup has failed
            drop
        }
    }

A response repeats the question section. The queried name starts at a fixed offset, but subdomains must fail
too, so there is a rule for each offset at which the blocked suffix could start. Matching is case-insensitive.
Hosts files, DNS over TLS or HTTPS, and multicast DNS are not affected.

The state's ``dns`` maps a node to its failing names. It is refused in a shared namespace. The first dropped
response to a query of the node itself emits ``dns_dropped``.
"""

from __future__ import annotations

import contextlib
import os
from collections.abc import Iterable, Mapping
from typing import Any, ClassVar

from faults.agent.conditions.kind import Done
from faults.agent.conditions.leased_table import FAMILY, LeasedTable, alive_set, remove_from, unless_alive
from faults.agent.conditions.limits.cgroups import Owner
from faults.agent.event_loop import now as current_time
from faults.agent.kernel import nft
from faults.agent.kernel.syscalls import CLONE_NEWNET, unshare
from faults.agent.node_state import Emit, Node
from faults.agent.processes.reconciler import Nodes
from faults.agent.undo import UndoLog

TABLE = "seatrial_dns"
_CHAIN, _NAMES, _FAILED = "input", "names", "failed"
_DROPPED, _DROPPED_MS = ("dropped", 2), 3_600_000
_PRIORITY = -10
_TCP, _UDP, _PORT = 6, 17, b"\0\x35"
_HEADER_BYTES = 12
"""Size of the DNS header in bytes. TCP adds a two-byte length prefix."""
_MAX_NAME_BYTES = 255
_NAME_SUFFIX, _NAME_SUFFIX_MASK = bytes([0, 0, 0, 1]), bytes([0xFE, 0, 0x7F, 0xFF])
"""Pattern after the queried name: QTYPE below 512 and QCLASS IN, ignoring the unicast bit."""
_CHUNK_BYTES = 16


def encode_name(host: str) -> tuple[bytes, bytes]:
    """Return a host name in upper-case DNS wire format, and a mask that upper-cases its letters.

    Raises ValueError for an invalid host name.
    """
    try:
        encoded = host.rstrip(".").encode("ascii" if host.isascii() else "idna")
    except UnicodeError:
        encoded = b""
    labels = encoded.split(b".")
    # DNS allows 63 bytes for a label and 253 for the whole name.
    if not all(1 <= len(label) <= 63 for label in labels) or len(encoded) > 253 or b" " in encoded:
        raise ValueError(f"{host!r} is not a valid host name")
    name = b"".join(bytes([len(label)]) + label.upper() for label in labels) + b"\0"
    # 0xDF clears the lower-case bit, for the letters A to Z (0x41 to 0x5A). A label's length byte is at most
    # 63, so it is never mistaken for a letter.
    mask = bytes(0xDF if 0x41 <= byte <= 0x5A else 0xFF for byte in name)
    return name, mask


class DnsDropTable(LeasedTable):
    """The DNS failure table in one network namespace. Raises OSError."""

    def __init__(self, node: Node, undo: UndoLog) -> None:
        comment = _owner_comment(Owner.name)
        # ``rules`` and ``kept`` only name the table in messages.
        super().__init__(TABLE, comment, node.location, node.name, rules=f"of {TABLE}", kept=TABLE)
        self._undo = undo
        self._undo_record = 0
        self.unreported_since: float | None = None
        """When the rules were installed, until a dropped response has been reported."""

    def install(self, hosts: Iterable[str], left_s: float) -> None:
        """Create or replace the table for these host names, with ``left_s`` seconds of lease."""
        if owner := self.foreign_owner():
            raise OSError(f"{self.where} already has an nftables table {TABLE} ({owner})")
        # Record the table before creating it, so that it can be removed even if the agent dies.
        if not self._undo_record:
            self._undo_record = self._undo.record_undo("names", inode=self.inode, agent=Owner.name)
        self.make(_ruleset(hosts), left_s)
        self.unreported_since = current_time()  # the first drop by the new rules is yet to be reported

    def has_dropped(self) -> bool:
        """Check whether the current rules have dropped a response to the node's own query."""
        return bool(self.nft.contents(TABLE, _DROPPED[0], family=FAMILY))

    def remove(self) -> None:
        """Delete the table if it exists and belongs to this agent, and release the namespace."""
        super().remove()
        self._undo.done(self._undo_record)


class DnsReconciler:
    """Applies the desired DNS failures: node → host names that fail, including their subdomains."""

    part: ClassVar[str] = "dns"

    def __init__(self, emit: Emit, nodes: Nodes, undo: UndoLog) -> None:
        self._emit = emit
        self._nodes = nodes
        self._undo = undo
        self._desired: dict[str, list[str]] = {}
        """Node → the host names that must fail to resolve."""
        self._tables: dict[str, DnsDropTable] = {}
        self._lease_expiry = 0.0
        self._now = 0.0
        """The latest time passed in by a caller, from which the remaining lease is computed."""

    def prepare(self, wanted: Any) -> dict[str, list[str]]:
        """Validate the requested DNS failures, and return the failing host names of each affected node.

        Raises LookupError for an unknown node, otherwise ValueError.
        """
        hosts_by_node: dict[str, list[str]] = {}
        for name, hosts in (wanted or {}).items():
            if name not in self._nodes.all:
                raise LookupError(f"there is no node {name!r}")
            if self._nodes[name].location.shared:
                raise ValueError(
                    f"{name}: its network namespace is shared, so a DNS failure would also affect other "
                    "processes"
                )
            for host in hosts:
                encode_name(host)  # only to reject an invalid name
            hosts_by_node[name] = sorted(set(hosts))
        return {name: hosts for name, hosts in hosts_by_node.items() if hosts}

    def hold(self, wanted: Any, prepared: Any, since: float, done: Done) -> None:
        """Make DNS resolution fail for exactly the host names in ``prepared`` (by node).

        ``prepared`` is the validated form of the request ``wanted``, which is not needed here. ``since`` is
        the change's scheduled time, and ``done`` receives any errors.
        """
        previous, self._desired = self._desired, dict(prepared)
        self._now = max(self._now, since)
        problems: list[str] = []
        for name in {**previous, **self._desired}:
            if previous.get(name) != self._desired.get(name) or self._is_damaged(name):
                problems += self._reconcile(name)
        done(problems)

    def _is_damaged(self, name: str) -> bool:
        """Return whether the node has a table that another program has changed or removed."""
        table = self._tables.get(name)
        return table is not None and table.check(alive=False) is not None

    def _reconcile(self, name: str) -> list[str]:
        """Install, replace or remove a node's DNS failure table as desired, and return any problems.

        Responses that the old rules have dropped are reported first, because the change erases that evidence.
        """
        node, hosts = self._nodes[name], self._desired.get(name)
        table = self._tables.get(name)
        self._report_drops(name)
        try:
            # Remove the table if the fault has ended or the node has a new network namespace (inode).
            if table and (not hosts or table.inode != node.location.inode):
                del self._tables[name]
                table.remove()
            # The inode is 0 while the node has no namespace.
            if hosts and node.location.inode:
                if name not in self._tables:
                    self._tables[name] = DnsDropTable(node, self._undo)
                self._tables[name].install(hosts, self._lease_expiry - self._now)
        except OSError as problem:
            return [f"{name}: the DNS failure cannot be injected: {problem.strerror or problem}"]
        return []

    def _report_drops(self, name: str) -> None:
        """Emit ``dns_dropped`` once for each set of rules that has affected the node."""
        table = self._tables.get(name)
        # ``unreported_since`` is when the rules were installed, or None once a drop has been reported.
        with contextlib.suppress(OSError):  # a missing table is reported as drift
            if table and table.unreported_since is not None and table.has_dropped():
                self._emit("dns_dropped", node=name, **{"from": table.unreported_since})
                table.unreported_since = None

    def follow(self, node: Node) -> None:
        """Reinstall the table if the node has a new network namespace."""
        table = self._tables.get(node.name)
        if node.name in self._desired and (table is None or table.inode != node.location.inode):
            for text in self._reconcile(node.name):
                self._emit("problem", text=text, node=node.name)

    def follow_peers(self) -> None:
        """Do nothing: DNS failures do not depend on peer addresses."""

    def find_drift(self, now: float) -> Mapping[str | None, str]:
        """Report missing or modified tables, by node. Also emit ``dns_dropped`` for a table's first drop."""
        self._now = now
        drift: dict[str | None, str] = {}
        for name, table in self._tables.items():
            self._report_drops(name)
            try:
                reason = table.check(alive=bool(self._lease_expiry))
            except OSError as problem:
                reason = f"the DNS failure rules cannot be read back: {problem}"
            if reason:
                drift[name] = reason
        return drift

    def renew(self, seconds: float, now: float) -> None:
        """Extend the lease to ``seconds`` from ``now``, after which the kernel ends the fault."""
        self._now = now
        self._lease_expiry = now + seconds
        for name, table in self._tables.items():
            try:
                table.renew(seconds)
            except FileNotFoundError:
                continue  # a missing table is not recreated
            except OSError as problem:
                self._emit(
                    "problem",
                    text=f"{name}: the lease of the nftables table {TABLE} cannot be renewed: {problem}",
                    node=name,
                )

    def capabilities(self) -> Mapping[str, Any]:
        """Report whether this host supports DNS failures."""
        # works() returns the reason for a failure, or None.
        unsupported_reason = works()
        return {"dns": unsupported_reason or True}

    def close(self) -> None:
        """Remove the nftables tables that cause DNS failures."""
        self._desired = {}
        for name in list(self._tables):
            for text in self._reconcile(name):
                self._emit("problem", text=text, node=name)


def works() -> str | None:
    """Test whether the kernel accepts the nftables rules for DNS failures; return None, or the error.

    A forked child installs them in a temporary network namespace, and sends any error through a pipe.
    """
    read_fd, write_fd = os.pipe2(os.O_CLOEXEC)
    pid = os.fork()
    if pid == 0:
        reason = "support for DNS failures could not be tested"
        with contextlib.suppress(BaseException):
            try:
                unshare(CLONE_NEWNET)
                nft.Nft().commit([nft.table(TABLE, family=FAMILY), *_ruleset(["a"])])
                reason = ""
            except OSError as problem:
                reason = f"this kernel's nf_tables cannot match DNS responses by host name: {problem}"
        os.write(write_fd, reason.encode())
        os._exit(0)
    os.close(write_fd)
    with open(read_fd) as pipe:
        reason = pipe.read()
    os.waitpid(pid, 0)
    return reason or None


def undo_dns(record: Mapping[str, Any]) -> str | None:
    """Remove the DNS failure table that an undo record names by namespace ``inode`` and owning ``agent``."""
    remove_from(int(record["inode"]), TABLE, _owner_comment(str(record["agent"])))
    return None


def _owner_comment(owner: str) -> str:
    return f"agent {owner}"


def _ruleset(hosts: Iterable[str]) -> list[bytes]:
    """Build the nftables commands that drop the DNS responses for these hosts and their subdomains.

    A rule can compare bytes only at a fixed offset. A subdomain shifts the host's name, as "www." does in
    "www.example.com". There is therefore one rule for each offset at which the name can start.
    """
    register = nft.REG32_00
    rules = [
        alive_set(TABLE),
        *_failed_chain(),
        nft.plain_chain(TABLE, _NAMES, family=FAMILY),
        nft.chain(TABLE, _CHAIN, nft.HOOK_INPUT, _PRIORITY, family=FAMILY),
        _rule(_CHAIN, *unless_alive()),  # accept all packets once the lease has expired
    ]
    # Send DNS responses (source port 53) to the chain that matches host names.
    for protocol in (_UDP, _TCP):
        match_protocol = (nft.load_meta(nft.META_L4PROTO, register), nft.same(register, bytes([protocol])))
        match_source_port = (nft.load_transport(0, 2, register), nft.same(register, _PORT))
        rules.append(_rule(_CHAIN, *match_protocol, *match_source_port, nft.go_to(_NAMES)))
    for host in hosts:
        name, mask = encode_name(host)
        # Over TCP, a 2-byte length prefix comes before the DNS header.
        last_offset = _HEADER_BYTES + 2 + _MAX_NAME_BYTES - len(name)
        for offset in range(_HEADER_BYTES, last_offset + 1):
            rules.append(_rule(_NAMES, *_match(offset, name + _NAME_SUFFIX, mask + _NAME_SUFFIX_MASK)))
    return rules


def _failed_chain() -> list[bytes]:
    """Build the nftables chain that drops a matching DNS response, and the set that records such drops.

    A recorded drop is evidence that the fault affected the node's own lookups. Responses to Seatrial's probes
    are therefore dropped without being recorded.
    """
    register, drop = nft.REG32_00, nft.verdict(nft.DROP)
    # The probes' server has the address 127.x.y.53, where x is not 0. An IPv4 header has the source address
    # in bytes 12 to 15. Each line below loads one field and compares it.
    from_probe_server = (
        *(nft.load_protocol(register), nft.same(register, bytes([nft.NFPROTO_IPV4]))),
        *(nft.load_network(12, 1, register), nft.same(register, bytes([127]))),
        *(nft.load_network(13, 1, register), nft.differs(register, bytes([0]))),  # not systemd-resolved
        *(nft.load_network(15, 1, register), nft.same(register, bytes([53]))),
    )
    flags = nft.SET_TIMEOUT | nft.SET_DYNAMIC
    # A drop is recorded in a dynamic set, whose key is the packet's one-byte protocol family.
    set_name, set_id = _DROPPED
    key_type = (nft.TYPE_NFPROTO, 1)
    record_drop = (nft.load_protocol(register), nft.count_in_set(set_name, set_id, register, _DROPPED_MS))
    return [
        nft.new_set(TABLE, set_name, set_id, key_type, flags=flags, family=FAMILY),
        nft.plain_chain(TABLE, _FAILED, family=FAMILY),
        _rule(_FAILED, *from_probe_server, drop),
        _rule(_FAILED, *record_drop),
        _rule(_FAILED, drop),
    ]


def _match(offset: int, value: bytes, mask: bytes) -> list[bytes]:
    """Build nftables expressions that match a packet whose masked payload has ``value`` at ``offset``.

    The value is compared in chunks. A matching packet goes to the chain that drops it.
    """
    expressions = []
    for start in range(0, len(value), _CHUNK_BYTES):
        chunk, chunk_mask = value[start : start + _CHUNK_BYTES], mask[start : start + _CHUNK_BYTES]
        register = nft.REG32_00
        expressions += [
            nft.load_payload(offset + start, len(chunk), register),
            nft.masked(register, chunk_mask),
        ]
        expressions.append(nft.same(register, chunk))
    return [*expressions, nft.go_to(_FAILED)]


def _rule(chain: str, *expressions: bytes) -> bytes:
    return nft.rule(TABLE, chain, *expressions, family=FAMILY)
