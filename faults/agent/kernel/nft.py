"""nftables over raw netlink: encoding of batches, sets, maps, chains and rules.

``conditions`` decides which rules to install. A batch is an atomic transaction. The parameter ``of`` is
always a table's name. Attribute numbers are the NFTA_ constants of linux/netfilter/nf_tables.h.
"""

from __future__ import annotations

import struct
from collections.abc import Iterable, Mapping, Sequence

from faults.agent.kernel.netlink import (
    ACK,
    CREATE,
    DUMP,
    NLMSG_ERROR,
    REQUEST,
    Netlink,
    attr,
    attributes,
    each,
    error_of,
    message,
    nest,
    split,
    text,
)

NFPROTO_INET, NFPROTO_IPV4, NFPROTO_BRIDGE, NFPROTO_IPV6 = 1, 2, 7, 10
HOOK_PREROUTING, HOOK_INPUT, HOOK_FORWARD, HOOK_POSTROUTING = 0, 1, 2, 4
ACCEPT, DROP = 1, 0
_GOTO = -4
REG_VERDICT, REG32_00, REG32_01, REG32_02 = 0, 8, 9, 10
SET_MAP, SET_TIMEOUT, SET_DYNAMIC = 0x8, 0x10, 0x20
_TABLE_OWNER = 0x2
TYPE_IPV4, TYPE_IPV6, TYPE_PORT, TYPE_MARK, TYPE_NFPROTO = 7, 8, 13, 19, 2
"""Data type IDs of the ``nft`` program. The kernel ignores them, but ``nft list`` needs them."""

_SUBSYSTEM = 10 << 8
_BATCH_BEGIN, _BATCH_END = 16, 17
(_NEWTABLE, _GETTABLE, _DELTABLE, _NEWCHAIN, _GETCHAIN) = range(5)
(_NEWRULE, _GETRULE) = (6, 7)
_NEWSET, _NEWSETELEM, _GETSETELEM, _DELSETELEM, _GETGEN = 9, 12, 13, 14, 16
_ELEMENTS_PER_MESSAGE = 400
META_PROTOCOL, META_PRIORITY, META_MARK, META_IIF, META_OIF = 1, 2, 3, 4, 5
META_NFPROTO, META_L4PROTO = 15, 16
_NETLINK_NETFILTER = 12
_NFGENMSG_BYTES = 4
"""The length of the netfilter header, which precedes a message's attributes."""
_TABLE_FLAGS = 2
_LIST_ITEM = 1
_DATA_VALUE, _DATA_VERDICT = 1, 2
_VERDICT_CODE, _VERDICT_CHAIN = 1, 2
_IMMEDIATE_REGISTER, _IMMEDIATE_DATA = 1, 2
_ELEMENT_KEY, _ELEMENT_DATA, _ELEMENT_TIMEOUT = 1, 2, 4
_ELEMENT_LIST_TABLE, _ELEMENT_LIST_SET, _ELEMENT_LIST_ITEMS = 1, 2, 3


def _be32(value: int) -> bytes:
    return struct.pack(">I", value)


def _be64(value: int) -> bytes:
    return struct.pack(">Q", value)


def _nfgenmsg(family: int, resource: int = 0) -> bytes:
    """Encode the header that starts every netfilter message."""
    return struct.pack(">BBH", family, 0, resource)


def _command(kind: int, flags: int, body: bytes, family: int = NFPROTO_IPV4) -> bytes:
    """Encode one nftables command of a transaction."""
    return message(_SUBSYSTEM | kind, REQUEST | flags, _nfgenmsg(family) + body)


def table(name: str, *, family: int = NFPROTO_IPV4, note: str = "", owned: bool = False) -> bytes:
    """Build the command that creates a table unless it exists. ``note`` is its comment.

    The kernel deletes an ``owned`` table when the netlink socket that created it is closed.
    """
    # The nft program's user data format: type (0 for a comment), length, NUL-terminated text.
    comment = note.encode() + b"\0"
    # Attribute 6 is NFTA_TABLE_USERDATA, and 2 is NFTA_TABLE_FLAGS.
    options = attr(6, bytes([0, len(comment)]) + comment) if note else b""
    options += attr(2, _be32(_TABLE_OWNER)) if owned else b""
    return _command(_NEWTABLE, CREATE, attr(1, text(name)) + options, family)


def delete_table(name: str, *, family: int = NFPROTO_IPV4) -> bytes:
    """Build the command that deletes a table and its contents. It fails if the table does not exist."""
    return _command(_DELTABLE, 0, attr(1, text(name)), family)


def forward_chain(of: str, name: str, priority: int = 0) -> bytes:
    """Build the command that adds a base chain at the forward hook to table ``of``, with policy accept."""
    return chain(of, name, HOOK_FORWARD, priority)


def chain(of: str, name: str, hook: int, priority: int, *, family: int = NFPROTO_IPV4) -> bytes:
    """Build the command that adds a base chain at a hook to the table ``of``, with policy accept."""
    # NFTA_HOOK_: HOOKNUM (1), PRIORITY (2).
    hook_attribute = nest(4, attr(1, _be32(hook)), attr(2, struct.pack(">i", priority)))
    # NFTA_CHAIN_: TABLE (1), NAME (3), HOOK (4), POLICY (5), TYPE (7).
    body = (
        attr(1, text(of))
        + attr(3, text(name))
        + hook_attribute
        + attr(5, _be32(ACCEPT))
        + attr(7, text("filter"))
    )
    return _command(_NEWCHAIN, CREATE, body, family)


def plain_chain(of: str, name: str, *, family: int = NFPROTO_IPV4) -> bytes:
    """Build the command that adds a regular chain to the table ``of``, as a target for ``goto``."""
    # NFTA_CHAIN_: TABLE (1), NAME (3).
    return _command(_NEWCHAIN, CREATE, attr(1, text(of)) + attr(3, text(name)), family)


def new_set(
    of: str,
    name: str,
    number: int,
    key: tuple[int, int],
    *,
    data: tuple[int, int] | None = None,
    flags: int = 0,
    family: int = NFPROTO_IPV4,
) -> bytes:
    """Build the command that creates a set in the table ``of``, or a map if ``data`` is given.

    ``key`` and ``data`` are (type, length in bytes). ``number`` is the ID by which rules of the same
    transaction refer to the set.
    """
    key_type, key_length = key
    set_flags = flags | (SET_MAP if data else 0)
    # NFTA_SET_: TABLE (1), NAME (2), ID (10), FLAGS (3), KEY_TYPE (4), KEY_LEN (5).
    body = attr(1, text(of)) + attr(2, text(name)) + attr(10, _be32(number))
    body += attr(3, _be32(set_flags)) + attr(4, _be32(key_type)) + attr(5, _be32(key_length))
    if data:
        data_type, data_length = data
        body += attr(6, _be32(data_type)) + attr(7, _be32(data_length))  # DATA_TYPE (6), DATA_LEN (7)
    return _command(_NEWSET, CREATE, body, family)


def rule(of: str, chain: str, *expressions: bytes, family: int = NFPROTO_IPV4, first: bool = False) -> bytes:
    """Build the command that adds a rule to a chain of the table ``of``, as its last or ``first``."""
    # NFTA_RULE_: TABLE (1), CHAIN (2), EXPRESSIONS (4).
    body = attr(1, text(of)) + attr(2, text(chain)) + nest(4, *expressions)
    return _command(_NEWRULE, CREATE if first else CREATE | 0x800, body, family)  # 0x800 is NLM_F_APPEND


def _expression(name: str, *parts: bytes) -> bytes:
    """Encode one expression of a rule, from the kernel's name for it and its attributes."""
    # NFTA_LIST_ELEM (1) holds NFTA_EXPR_NAME (1) and NFTA_EXPR_DATA (2).
    return nest(1, attr(1, text(name)), nest(2, *parts))


def load_protocol(register: int) -> bytes:
    """Load the packet's network protocol number (one byte)."""
    return load_meta(META_NFPROTO, register)


def load_meta(what: int, register: int) -> bytes:
    """Load a packet's ``META_`` field. Numbers are in host byte order."""
    return _expression("meta", attr(2, _be32(what)), attr(1, _be32(register)))  # key, destination


def set_meta(what: int, register: int) -> bytes:
    """Set the packet's mark or its priority from a register."""
    return _expression("meta", attr(2, _be32(what)), attr(3, _be32(register)))  # key, source


def same(register: int, value: bytes) -> bytes:
    """Match if the register equals ``value``."""
    # NFTA_CMP_: SREG (1), OP (2, where 0 is NFT_CMP_EQ), DATA (3).
    return _expression("cmp", attr(1, _be32(register)), attr(2, _be32(0)), nest(3, attr(1, value)))


def differs(register: int, value: bytes) -> bytes:
    """Match if the register differs from ``value``."""
    # NFTA_CMP_: SREG (1), OP (2, where 1 is NFT_CMP_NEQ), DATA (3).
    return _expression("cmp", attr(1, _be32(register)), attr(2, _be32(1)), nest(3, attr(1, value)))


def is_transport(protocol: int) -> list[bytes]:
    """Match the packets of one transport protocol."""
    return [load_meta(META_L4PROTO, REG32_00), same(REG32_00, bytes([protocol]))]


def unless_icmp(register: int, protocol: int) -> list[bytes]:
    """Match unless the packet is ICMP (protocol number ``protocol``), whose header has no ports."""
    return [load_meta(META_L4PROTO, register), differs(register, bytes([protocol]))]


def between(register: int, low: bytes, high: bytes) -> bytes:
    """Match if the register is between ``low`` and ``high`` inclusive, compared bytewise."""
    greater_or_equal, less_or_equal = 5, 3  # NFT_CMP_GTE, NFT_CMP_LTE
    bounds = ((greater_or_equal, low), (less_or_equal, high))
    # NFTA_CMP_: SREG (1), OP (2), DATA (3), which wraps the bytes in NFTA_DATA_VALUE (1).
    return b"".join(
        _expression("cmp", attr(1, _be32(register)), attr(2, _be32(op)), nest(3, attr(1, value)))
        for op, value in bounds
    )


def load_mark(register: int) -> bytes:
    """Load the packet's mark (four bytes)."""
    return load_meta(META_MARK, register)


def set_mark(register: int) -> bytes:
    """Set the packet's mark from a register."""
    return set_meta(META_MARK, register)


def load_network(offset: int, length: int, register: int) -> bytes:
    """Load bytes of the network header."""
    # NFTA_PAYLOAD_: DREG (1), BASE (2, where 1 is the network header), OFFSET (3), LEN (4).
    parts = (attr(1, _be32(register)), attr(2, _be32(1)), attr(3, _be32(offset)), attr(4, _be32(length)))
    return _expression("payload", *parts)


def load_transport(offset: int, length: int, register: int) -> bytes:
    """Load bytes of the transport header. The rule does not match packets without that header."""
    # NFTA_PAYLOAD_: DREG (1), BASE (2, where 2 is the transport header), OFFSET (3), LEN (4).
    parts = (attr(1, _be32(register)), attr(2, _be32(2)), attr(3, _be32(offset)), attr(4, _be32(length)))
    return _expression("payload", *parts)


def load_payload(offset: int, length: int, register: int) -> bytes:
    """Load bytes of the TCP or UDP payload (Linux 6.0). The rule does not match shorter packets."""
    # NFTA_PAYLOAD_: DREG (1), BASE (2, where 3 follows the transport header), OFFSET (3), LEN (4).
    parts = (attr(1, _be32(register)), attr(2, _be32(3)), attr(3, _be32(offset)), attr(4, _be32(length)))
    return _expression("payload", *parts)


def masked(register: int, mask: bytes) -> bytes:
    """Keep only the bits of ``mask`` in a register."""
    # NFTA_BITWISE_: SREG (1), DREG (2), LEN (3), MASK (4), XOR (5).
    parts = (attr(1, _be32(register)), attr(2, _be32(register)), attr(3, _be32(len(mask))))
    xor_with_zero = nest(5, attr(1, bytes(len(mask))))
    return _expression("bitwise", *parts, nest(4, attr(1, mask)), xor_with_zero)


def lookup(name: str, number: int, register: int, *, into: int | None = None, missing: bool = False) -> bytes:
    """Match if the register's value is in the set or, with ``missing``, is not in the set.

    For a map, load the mapped value into register ``into``.

    ``name`` is the set, and ``number`` its ID within the transaction.
    """
    # NFTA_LOOKUP_: SET (1), SREG (2), SET_ID (4), DREG (3), FLAGS (5, where 1 inverts the match).
    body = [attr(1, text(name)), attr(2, _be32(register)), attr(4, _be32(number))]
    if into is not None:
        body.append(attr(3, _be32(into)))
    if missing:
        body.append(attr(5, _be32(1)))
    return _expression("lookup", *body)


def count_in_set(name: str, number: int, register: int, timeout_ms: int) -> bytes:
    """Count the packet in the dynamic set's element for the register's value, and renew its timeout."""
    # NFTA_DYNSET_: SET_NAME (1), SET_ID (2), OP (3, where 1 is update), SREG_KEY (4), TIMEOUT (6), EXPR (7).
    update = (attr(1, text(name)), attr(2, _be32(number)), attr(3, _be32(1)), attr(4, _be32(register)))
    return _expression("dynset", *update, attr(6, _be64(timeout_ms)), nest(7, attr(1, text("counter"))))


def verdict(code: int) -> bytes:
    """Encode the expression that ends a rule with a verdict: ACCEPT or DROP."""
    # NFTA_IMMEDIATE_: DREG (1) and DATA (2), which holds a verdict (2) with its code (1).
    return _expression("immediate", attr(1, _be32(REG_VERDICT)), nest(2, nest(2, attr(1, _be32(code)))))


def reject_with_reset() -> bytes:
    """Encode the expression that drops a TCP segment and answers it with an RST."""
    return _expression("reject", attr(1, _be32(1)))  # NFTA_REJECT_TYPE: TCP_RST


def reject_with_icmp(family: int) -> bytes:
    """Encode the expression that drops a packet and answers "port unreachable", in an ip or inet table."""
    kind, code = (2, 1) if family == NFPROTO_INET else (0, 3)  # ICMPX_UNREACH, or ICMP_UNREACH
    return _expression("reject", attr(1, _be32(kind)), attr(2, bytes([code])))


def go_to(chain: str) -> bytes:
    """Encode the expression that continues in another chain without returning (``goto``)."""
    goto_verdict = attr(_VERDICT_CODE, struct.pack(">i", _GOTO)) + attr(_VERDICT_CHAIN, text(chain))
    destination = attr(_IMMEDIATE_REGISTER, _be32(REG_VERDICT))
    return _expression("immediate", destination, nest(_IMMEDIATE_DATA, nest(_DATA_VERDICT, goto_verdict)))


def queue(number: int, *, native: bool) -> bytes:
    """Send the packet to a userspace queue, or accept it if the queue has no listener.

    ``native`` selects the nftables ``queue`` expression instead of the iptables NFQUEUE target.
    """
    # Both forms give the queue's number, a count of one queue, and the bypass flag.
    if native:
        settings = ((1, number), (2, 1), (3, 1))  # NFTA_QUEUE_: NUM (1), TOTAL (2), FLAGS (3)
        return _expression(
            "queue", *(attr(attribute, struct.pack(">H", value)) for attribute, value in settings)
        )
    target_info = struct.pack("=HHHxx", number, 1, 1)
    # NFTA_TARGET_: NAME (1), REV (2, here revision 3), INFO (3).
    return _expression("target", attr(1, text("NFQUEUE")), attr(2, _be32(3)), attr(3, target_info))


def flush(of: str, name: str, *, family: int = NFPROTO_IPV4) -> bytes:
    """Build the command that empties a set of the table ``of``."""
    return _command(_DELSETELEM, 0, attr(1, text(of)) + attr(2, text(name)), family)


def elements(
    of: str,
    name: str,
    what: Iterable[bytes] | Mapping[bytes, bytes],
    *,
    timeout_ms: int = 0,
    family: int = NFPROTO_IPV4,
) -> list[bytes]:
    """Build the commands that add keys to a set, or key-value pairs to a map.

    ``of`` is the table, ``name`` the set, and ``what`` the elements. They expire after ``timeout_ms`` unless
    it is 0.
    """
    items: list[bytes] = []
    timeout_attr = attr(_ELEMENT_TIMEOUT, _be64(timeout_ms)) if timeout_ms else b""
    if isinstance(what, Mapping):
        for key, value in what.items():
            key_attr = nest(_ELEMENT_KEY, attr(_DATA_VALUE, key))
            value_attr = nest(_ELEMENT_DATA, attr(_DATA_VALUE, value))
            items.append(nest(_LIST_ITEM, key_attr, value_attr, timeout_attr))
    else:
        for key in what:
            key_attr = nest(_ELEMENT_KEY, attr(_DATA_VALUE, key))
            items.append(nest(_LIST_ITEM, key_attr, timeout_attr))
    header = attr(_ELEMENT_LIST_TABLE, text(of)) + attr(_ELEMENT_LIST_SET, text(name))
    commands = []
    for start in range(0, len(items), _ELEMENTS_PER_MESSAGE):
        batch = nest(_ELEMENT_LIST_ITEMS, *items[start : start + _ELEMENTS_PER_MESSAGE])
        commands.append(_command(_NEWSETELEM, CREATE, header + batch, family))
    return commands


class Nft(Netlink):
    """A socket to nf_tables of the network namespace it was opened in."""

    def __init__(self) -> None:
        super().__init__(_NETLINK_NETFILTER, 8 << 20)

    def commit(self, commands: Sequence[bytes]) -> None:
        """Commit commands as one transaction. On failure, change nothing and raise the first error."""
        self.commit_prepared(prepare(commands))

    def commit_prepared(self, batch: bytes) -> None:
        """Send a transaction that ``prepare`` encoded in advance, and wait until the kernel has applied it.

        Raises OSError with the first error that the kernel reports.
        """
        self._sequence += 1
        # Write the sequence number (byte 8 of a message) into the first message and the last command. The
        # four trailing bytes, which are not sent, hold the offset of that command.
        raw = bytearray(batch)
        struct.pack_into("=I", raw, 8, self._sequence)
        last_command_offset = struct.unpack_from("=I", raw, len(raw) - 4)[0]
        struct.pack_into("=I", raw, last_command_offset + 8, self._sequence)
        self.socket.send(raw[:-4])
        problem: OSError | None = None
        while True:
            for kind, _, sequence, body in split(self.socket.recv(1 << 18)):
                if kind != NLMSG_ERROR:  # an ACK has this type too, with the error code 0
                    continue
                problem = problem or error_of(body)
                # Only the last command requests an ACK. Errors of earlier commands have sequence 0.
                if sequence == self._sequence:
                    if problem:
                        raise problem
                    return

    def generation(self) -> int:
        """Return the ruleset generation, which any transaction in this namespace increments."""
        reply = self.ask(_SUBSYSTEM | _GETGEN, 0, _nfgenmsg(0))[0]
        # Attribute 1, after the 4-byte netfilter header, is NFTA_GEN_ID.
        return int(struct.unpack(">I", attributes(reply[4:])[1])[0])

    def has_table(self, name: str, *, family: int = NFPROTO_IPV4) -> bool:
        """Return whether the table exists and is not dormant."""
        try:
            reply = self.ask(_SUBSYSTEM | _GETTABLE, 0, _nfgenmsg(family) + attr(1, text(name)))
        except FileNotFoundError:
            return False
        # A dormant table, whose rules are disabled, has a flag set.
        no_flags = _be32(0)
        table_flags = attributes(reply[0][_NFGENMSG_BYTES:]).get(_TABLE_FLAGS, no_flags)
        return table_flags == no_flags

    def table_comment(self, name: str, *, family: int = NFPROTO_IPV4) -> str | None:
        """Return a table's comment (possibly empty), or None if the table does not exist."""
        try:
            reply = self.ask(_SUBSYSTEM | _GETTABLE, 0, _nfgenmsg(family) + attr(1, text(name)))
        except FileNotFoundError:
            return None
        # The attributes follow a 4-byte netfilter header. Attribute 6 is the user data: entries of a type
        # byte, a length byte and a value. Type 0 is the comment.
        data = attributes(reply[0][4:]).get(6, b"")
        while len(data) >= 2:
            kind, size = data[0], data[1]
            if kind == 0:
                return data[2 : 2 + size].rstrip(b"\0").decode(errors="replace")
            data = data[2 + size :]
        return ""

    def rules(self, table: str, *, family: int = NFPROTO_IPV4) -> list[bytes]:
        """Dump the rules of a table as raw bytes, for comparison with an earlier dump."""
        # Each reply starts with a 4-byte netfilter header, which is left out.
        body = _nfgenmsg(family) + attr(1, text(table))
        return [
            reply[4:]
            for reply in self.ask(_SUBSYSTEM | _GETRULE, DUMP, body)
            if _table_of_rule(reply) == table
        ]

    def dump_set(self, of: str, name: str, *, family: int = NFPROTO_IPV4) -> list[bytes]:
        """Return the raw messages that list a set of the table ``of``. Raises FileNotFoundError."""
        return self.ask(
            _SUBSYSTEM | _GETSETELEM, DUMP, _nfgenmsg(family) + attr(1, text(of)) + attr(2, text(name))
        )

    def contents(self, of: str, name: str, *, family: int = NFPROTO_IPV4) -> dict[bytes, bytes]:
        """Return key → value for the set ``name`` in the table ``of``. Raises FileNotFoundError.

        The values are empty unless the set is a map.
        """
        elements: dict[bytes, bytes] = {}
        for part in self.dump_set(of, name, family=family):
            items = attributes(part[_NFGENMSG_BYTES:]).get(_ELEMENT_LIST_ITEMS, b"")
            for _, element in each(items):
                fields = attributes(element)
                is_map = _ELEMENT_DATA in fields
                value = attributes(fields[_ELEMENT_DATA]).get(_DATA_VALUE, b"") if is_map else b""
                key = attributes(fields[_ELEMENT_KEY])[_DATA_VALUE]
                elements[key] = value
        return elements


def _table_of_rule(reply: bytes) -> str:
    """Return the name of the table that a dumped rule belongs to."""
    # Attribute 1, after the 4-byte netfilter header, is NFTA_RULE_TABLE.
    return attributes(reply[4:]).get(1, b"").rstrip(b"\0").decode()


def prepare(commands: Sequence[bytes]) -> bytes:
    """Encode commands as one transaction, which ``Nft.commit_prepared`` can send later.

    Only the last command requests an acknowledgement (ACK). The sender must write a sequence number into that
    command, to recognize the ACK. So the result ends with four extra bytes that hold the command's offset.
    """
    # Resource 10 is the nftables subsystem.
    begin = message(_BATCH_BEGIN, REQUEST, _nfgenmsg(0, 10))
    end = message(_BATCH_END, REQUEST, _nfgenmsg(0, 10))
    before_last = begin + b"".join(commands[:-1])
    last_command = bytearray(commands[-1])
    # The flags are at byte 6 of the netlink header.
    (flags,) = struct.unpack_from("=H", last_command, 6)
    struct.pack_into("=H", last_command, 6, flags | ACK)
    return before_last + bytes(last_command) + end + struct.pack("=I", len(before_last))
