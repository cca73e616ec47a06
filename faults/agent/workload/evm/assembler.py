"""Assembles EVM code from Python syntax, so that the contract is readable and needs no compiler. Pure.

``MSTORE(0, ADD(1, x))`` pushes the arguments from right to left, and then runs the opcode. Arguments are not
counted: missing ones come from the stack, and spare ones stay on it. A name is a variable in memory, or else
the address of ``label(name)``. ``if`` and ``while`` have no ``else``.
"""

from __future__ import annotations

import ast
from collections.abc import Iterator, Mapping

_ROWS = {
    0x00: "STOP ADD MUL SUB DIV SDIV MOD SMOD ADDMOD MULMOD EXP SIGNEXTEND",
    0x10: "LT GT SLT SGT EQ ISZERO AND OR XOR NOT BYTE SHL SHR SAR CLZ",
    0x20: "KECCAK256",
    0x30: "ADDRESS BALANCE ORIGIN CALLER CALLVALUE CALLDATALOAD CALLDATASIZE CALLDATACOPY CODESIZE CODECOPY "
    "GASPRICE EXTCODESIZE EXTCODECOPY RETURNDATASIZE RETURNDATACOPY EXTCODEHASH",
    0x40: "BLOCKHASH COINBASE TIMESTAMP NUMBER PREVRANDAO GASLIMIT CHAINID SELFBALANCE BASEFEE BLOBHASH "
    "BLOBBASEFEE",
    0x50: "POP MLOAD MSTORE MSTORE8 SLOAD SSTORE JUMP JUMPI PC MSIZE GAS JUMPDEST TLOAD TSTORE MCOPY PUSH0",
    0x80: " ".join(f"{name}{n}" for name in ("DUP", "SWAP") for n in range(1, 17)),
    0xA0: "LOG0 LOG1 LOG2 LOG3 LOG4",
    0xF0: "CREATE CALL CALLCODE RETURN DELEGATECALL CREATE2",
    0xFA: "STATICCALL",
    0xFD: "REVERT INVALID SELFDESTRUCT",
}
OPCODES = {name: code for first, names in _ROWS.items() for code, name in enumerate(names.split(), first)}


class _Label(str):
    """The definition of a label. A plain string refers to one."""


def assemble(source: str, variables: Mapping[str, int] | None = None) -> tuple[bytes, dict[str, int]]:
    """Return the code, and the address of each label. ``variables`` has their addresses in memory."""
    code, labels, references = bytearray(), dict[str, int](), {}
    for item in (item for node in ast.parse(source).body for item in _items(node, variables or {})):
        if isinstance(item, _Label):
            labels[item] = len(code)
            code += _opcode("JUMPDEST")
        elif isinstance(item, str):
            references[len(code) + 1] = item
            code += _push(0xFFFF)
        else:
            code += item
    for position, name in references.items():
        code[position : position + 2] = labels[name].to_bytes(2, "big")
    return bytes(code), labels


def _items(node: ast.AST, variables: Mapping[str, int]) -> Iterator[bytes | str]:
    if isinstance(node, ast.Expr):
        yield from _items(node.value, variables)
    elif isinstance(node, ast.Name):
        yield _push(variables[node.id]) + _opcode("MLOAD") if node.id in variables else node.id
    elif isinstance(node, ast.Assign):
        yield from _items(node.value, variables)
        yield _push(variables[ast.unparse(node.targets[0])]) + _opcode("MSTORE")
    elif isinstance(node, (ast.If, ast.While)):
        start, end = f"start {node.lineno}", f"end {node.lineno}"
        yield from (_Label(start), *_items(node.test, variables), _opcode("ISZERO"), end, _opcode("JUMPI"))
        yield from (item for statement in node.body for item in _items(statement, variables))
        yield from (start, _opcode("JUMP")) if isinstance(node, ast.While) else ()
        yield _Label(end)
    elif not isinstance(node, ast.Call):
        yield _push(int(ast.unparse(node)))
    elif (name := ast.unparse(node.func)) == "label":
        yield _Label(ast.unparse(node.args[0]))
    else:
        yield from (item for argument in reversed(node.args) for item in _items(argument, variables))
        yield _opcode(name)


def _opcode(name: str) -> bytes:
    return bytes([OPCODES[name]])


def _push(number: int) -> bytes:
    size = max(1, (number.bit_length() + 7) // 8)
    return bytes([OPCODES["PUSH0"] + size]) + number.to_bytes(size, "big")
