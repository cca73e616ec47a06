"""The contract that runs ``operations``, and the encoding of its input and output. Pure.

The input has four bytes per operation, its address and its gas in thousands, and then a salt. The contract
calls itself for each, so that an opcode that the chain lacks fails alone. It returns and logs two words per
operation: twice the gas used plus the status, and the result. The log puts them under consensus.
"""

from __future__ import annotations

from collections.abc import Mapping
from functools import cache
from hashlib import sha256
from typing import Any, NamedTuple

from faults.agent.workload.evm.assembler import assemble
from faults.agent.workload.evm.operations import (
    CONSTRUCTOR,
    CREATION,
    LIBRARY,
    LIBRARY_SLOT,
    REVERTING,
    ROUTINES,
    SUITES,
    Operation,
)

STATUS, GAS_USED, LOGS, OVERHEAD = "status", "gas used", "logs", "an empty CALL"
ALL_LOGS, UNSUPPORTED = "the list of logs", "unsupported"
UNTESTED = "untested"
"""Marks an operation that failed or ran out of gas before it could show what it should."""
GAS_FOR_DATA = "gas for the parent chain"
_VARIABLES = {name: 32 * n for n, name in enumerate(("salt", "operation", "output", "a", "b", "gas", "ok"))}
_DISPATCHER = f"""
if EQ(CALLER(), ADDRESS()):
    JUMP(CALLDATALOAD(32), 0)
    label(done); MSTORE(0); RETURN(0, 32)
b = SUB(CALLDATASIZE(), 32)
salt = CALLDATALOAD(b); salt = KECCAK256(0, 32)
output = 256
while LT(a, b):
    operation = DIV(CALLDATALOAD(a), {2**240})
    gas = MUL(1000, DIV(CALLDATALOAD(ADD(a, 2)), {2**240}))
    if LT(GAS(), ADD(gas, 6000)):
        REVERT(0, 0)
    MSTORE(ADD(output, 32), 0)
    GAS()
    ok = CALL(gas, ADDRESS(), 0, 0, 64, ADD(output, 32), 32)
    MSTORE(output, ADD(ok, MUL(2, SUB(SWAP1(GAS())))))
    output = ADD(output, 64); a = ADD(a, 4)
LOG0(256, SUB(output, 256))
RETURN(256, SUB(output, 256))
"""
_CREATED = "SSTORE(0, CALLVALUE()); RETURN(0, 40)"
_OPERATIONS = {
    name: {
        key: Operation(one) if isinstance(one, str) else one
        for key, one in {OVERHEAD: Operation("", 3_000), **suite.operations}.items()
    }
    for name, suite in SUITES.items()
}
CALLABLE = tuple(
    name
    for name, suite in SUITES.items()
    if suite.type is None and name not in (CREATION, REVERTING)
    if not any(one.is_contextual for one in _OPERATIONS[name].values())
)
"""The suites that ``eth_call`` can repeat."""

Results = dict[str, str]


class Contract(NamedTuple):
    """The input that deploys the contract, and each suite's input without the salt, in hexadecimal."""

    deployment: str
    inputs: Mapping[str, str]


@cache
def contract() -> Contract:
    """Assemble the contract."""
    codes = dict.fromkeys(one.code for suite in _OPERATIONS.values() for one in suite.values())
    names = {code: f"operation_{n}" for n, code in enumerate(codes)}
    bodies = "".join(f"label({name})\n{code}\nJUMP(done)\n" for code, name in names.items())
    runtime, labels = assemble(_DISPATCHER + ROUTINES + bodies, _VARIABLES)
    library = _deployment("0", LIBRARY)
    creation = f"SSTORE({LIBRARY_SLOT}, CREATE(0, {len(runtime)}, {len(library)}))"
    deployment = _deployment(f"{CONSTRUCTOR}; {creation}", runtime, library)
    inputs = {
        name: "0x"
        + "".join(f"{labels[names[one.code]]:04x}{one.allowance // 1000:04x}" for one in suite.values())
        for name, suite in _OPERATIONS.items()
    }
    return Contract("0x" + deployment.hex(), inputs | {CREATION: "0x" + assemble(_CREATED)[0].hex()})


def _deployment(set_up: str, runtime: bytes, data: bytes = b"") -> bytes:
    """Return code that runs ``set_up`` with ``runtime`` and ``data`` in memory, and installs the former."""
    copy = f"CODECOPY(0, ADD(end, 1), {len(runtime + data)})"
    return assemble(f"{copy}; {set_up}; RETURN(0, {len(runtime)}); label(end)")[0] + runtime + data


def input_of(suite: str, prefix: str, unique: str) -> str:
    """Return a transaction's input. Its salt has no zero byte, which would cost less gas."""
    salt = f"{prefix}-{[*SUITES].index(suite):02}-{digest(unique)}"[:32].ljust(32, "-")
    return contract().inputs[suite] + salt.encode().hex()


def suite_of(data: str, prefix: str) -> str | None:
    """Return the suite of a transaction's input, if it is from this workload."""
    return _suites_by_start(prefix).get(data[: 2 * len(prefix) + 8 - 64].lower())


@cache
def _suites_by_start(prefix: str) -> dict[str, str]:
    return {input_of(suite, prefix, "")[: 2 * len(prefix) + 8 - 64]: suite for suite in SUITES}


def digest(value: object) -> str:
    """Return a short hash of plain data."""
    return sha256(repr(value).encode()).hexdigest()[:16]


def read_output(suite: str, output: str) -> Results:
    """Describe what each operation did; nothing if the output has another length. Raises ValueError."""
    operations = _OPERATIONS[suite]
    if len(output) != 2 + 128 * len(operations):
        return {}
    words = [int(output[at : at + 64], 16) for at in range(2, len(output), 64)]
    overhead, results = words[0] // 2, {}
    for n, (name, operation) in enumerate(operations.items()):
        (gas, ok), value = divmod(words[2 * n], 2), words[2 * n + 1]
        outcome = _outcome(operation, gas - overhead, is_ok=bool(ok))
        cost = "all gas" if gas > operation.allowance else f"{gas - overhead if n else gas} gas"
        results[name] = f"{outcome}{value:#x}" + (f" for {cost}" if operation.is_metered else "")
    return results


def _outcome(operation: Operation, gas: int, *, is_ok: bool) -> str:
    if not is_ok:
        is_meant = operation.ends == "fails"
        return "failed, " if is_meant else f"{UNSUPPORTED if operation.is_optional else UNTESTED}, "
    # A call that runs out of gas leaves its caller a 64th, which may be enough to return.
    is_starved = operation.ends == "succeeds" and gas > operation.allowance * 31 // 32
    return f"{UNTESTED}, " * is_starved


def read_receipt(suite: str, to: str, receipt: Mapping[str, Any]) -> tuple[Results, Results]:
    """Return what all receipts of the suite must have in common, and what is particular to this one.

    Raises LookupError, TypeError or ValueError for a malformed receipt.
    """
    logs = [
        (
            str(log["address"]).lower(),
            [int(topic, 16) for topic in log["topics"] or ()],
            str(log["data"]).lower(),
        )
        for log in receipt["logs"] or ()
    ]
    own = [(topics, data) for address, topics, data in logs if address == to.lower()]  # chains add others
    results = read_output(suite, own[-1][1]) if own else {}
    listed = [
        f"{(len(data) - 2) // 2} bytes and {len(topics)} topics ({digest((topics, data))[:6]})"
        for topics, data in (own[:-1] if results else own)
    ]
    common = {STATUS: str(int(receipt["status"], 16)), LOGS: "; ".join(listed) or "none"}
    particular = {name: results.pop(name) for name in [*results] if _OPERATIONS[suite][name].is_contextual}
    # Arbitrum includes a charge for the compressed transaction, which varies with its signature and the fees.
    for_data = int(receipt.get("gasUsedForL1") or "0x0", 16)
    (particular or results)[GAS_USED] = str(int(receipt["gasUsed"], 16) - for_data)
    particular |= {GAS_FOR_DATA: str(for_data)} if for_data else {}
    return common | results, particular | {ALL_LOGS: f"{len(logs)} with the hash {digest(logs)}"}
