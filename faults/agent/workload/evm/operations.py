"""The operations that the contract runs, in the notation of ``assembler``, and the transactions that do so.

An operation's result is its last value. Its result and its gas depend only on the chain's rules: not on the
block, the sender, the contract's address or earlier transactions. So any two executions can be compared.
Simple operations come before those that use them, because a difference is named after the first.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Literal, NamedTuple

from faults.agent.workload.evm.assembler import assemble


class Operation(NamedTuple):
    """Code that runs in a call of its own, with ``gas``."""

    code: str
    gas: int = 100_000
    is_optional: bool = False
    """Whether its failure means that the chain lacks it."""
    is_metered: bool = True
    is_contextual: bool = False
    """Whether it reads its block or transaction, so that only receipts of one transaction are comparable."""
    ends: Literal["succeeds", "burns", "fails"] = "succeeds"
    """How it ends if it tests what it should. One that ``burns`` succeeds, but may use nearly all its gas."""
    state_gas: int = 0
    """What it may use in addition, because some chains charge much more for new state."""

    @property
    def allowance(self) -> int:
        """The gas of its call."""
        return self.gas + self.state_gas


class Suite(NamedTuple):
    """A kind of transaction. ``gas`` is what it needs at most without ``state_gas``."""

    gas: int
    operations: Mapping[str, Operation | str]
    type: int | None = None
    """Its EIP-2718 type. Default: that of the workload's writes."""

    @property
    def limit(self) -> int:
        """Its gas limit, unless the node estimates more."""
        own = [one for one in self.operations.values() if isinstance(one, Operation)]
        burnt = sum(one.state_gas for one in own if one.ends == "burns")
        return self.gas + burnt + max((one.state_gas for one in own if one.ends != "burns"), default=0)


_NEW_SLOT, _NEW_ACCOUNT = 100_000, 190_000
"""The state gas of EIP-8037 (Amsterdam), rounded up."""
SALT = "CALLDATALOAD(0)"
"""A word that no other transaction has, which serves as an unused slot or address."""
ZERO_BLOB_HASH = 0x010657F37554C781402A22917DEE2F75DEF7AB966D7B770905398EBA3C444014
_BYTES = int.from_bytes(bytes(range(0x71, 0x91)), "big")
_OPERANDS = (0, 1, 2, 15, 30, 31, 32, 255, 256, 2**64 + 3, _BYTES, 2**255, "NOT(6)", "NOT(0)")
_SECP256K1_X = 0x79BE667EF9DCBBAC55A06295CE870B07029BFCDB2DCE28D959F2815B16F81798
_P256_X = 0x6B17D1F2E12C4247F8BCE6E563A440F277037D812DEB33A0F4A13945D898C296
_P256_Y = 0x4FE342E2FE1A7F9B8EE7EB4A7C0F9E162BCE33576B315ECECBB6406837BF51F5
_BN254_P = 0x30644E72E131A029B85045B68181585D97816A916871CA8D3C208C16D87CFD47
_BN254_G2 = (
    0x198E9393920D483A7260BFB731FB5D25F1AA493335A9E71297E485B7AEF312C2,
    0x1800DEEF121F1E76426A00665E5C4479674322D4F75EDADD46DEBD5CD992F6ED,
    0x090689D0585FF075EC9E99AD690C3395BC4B313370B38EF355ACDADCD122975B,
    0x12C85EA5DB8C6DEB4AAB71808DCB408FE3D1E7690C43D37B4CE6CC0166FA7DAA,
)


def _words(*words: int | str, at: int = 0) -> str:
    return "".join(f"MSTORE({at + 32 * n}, {word}); " for n, word in enumerate(words) if word)


def _optional(code: str) -> Operation:
    return Operation(code, 5_000, is_optional=True)


def _failing(code: str, gas: int = 3_000) -> Operation:
    return Operation(code, gas, ends="fails")


def _creating(code: str, accounts: int = 1) -> Operation:
    return Operation(code, state_gas=accounts * _NEW_ACCOUNT)


def _burning(code: str) -> Operation:
    return Operation(code, 36_000, ends="burns", state_gas=_NEW_ACCOUNT)


def _on_operands(name: str) -> Operation:
    third = ", MLOAD(ADD(256, MOD(ADD(a, b), 448)))" if name in ("ADDMOD", "MULMOD") else ""
    code = f"JUMP(all_pairs, of_{name}); label(of_{name}); JUMP(next_pair, {name}(MLOAD(a), MLOAD(b){third}))"
    gas = 180_000 if name == "EXP" else 45_000
    return Operation(code, gas, is_optional=name in _SHIFTS, is_metered=False)


def _call(opcode: str, routine: str, value: int = 0, gas: int | str = 30_000) -> str:
    amount = f"{value}, " if opcode in ("CALL", "CALLCODE") else ""
    return f"{_words(SALT, routine)}ADD(MLOAD(64), {opcode}({gas}, ADDRESS(), {amount}0, 64, 64, 32))"


def _create(source: str, opcode: str = "CREATE", value: int = 0) -> str:
    code, _ = assemble(source)
    salt = f", {SALT}" if opcode == "CREATE2" else ""
    return f"MSTORE(0, 0x{code.hex()}); {opcode}({value}, {32 - len(code)}, {len(code)}{salt})"


def _precompile(address: int, size: int, setup: str, gas: int = 20_000, *, valid: bool = True) -> Operation:
    code = f"{setup}JUMP(precompile, {address}, 0, 0, {size})"
    return Operation(code, gas, is_optional=valid, ends="succeeds" if valid else "fails")


CONSTRUCTOR = "SSTORE(0, 8); SSTORE(1, 5); SSTORE(2, 5); SSTORE(3, 1); SSTORE(8, 77)"
"""Slot 0 points to the only later slot that is set. Slots 1 and 2 always return to 5. Slot 3 counts up."""
LIBRARY_SLOT = 5
_ASKS_CALLER = "CALLDATACOPY(0, 0, 96); MSTORE(0, CALLER); {}0, 96, 0, 32); JUMP(done, MLOAD(0))"
LIBRARY, _LIBRARY_LABELS = assemble(f"""
JUMP(CALLDATALOAD(0), 0)
label(identify); MSTORE(0); ADD(EQ(MLOAD(0), CALLDATALOAD(32)), MUL(2, EQ(MLOAD(0), CALLDATALOAD(64))))
label(done); MSTORE(0); RETURN(0, 32)
label(ADDRESS); JUMP(identify, ADDRESS())
label(CALLER); JUMP(identify, CALLER())
label(CODECOPY); CODECOPY(0, 0, 9); JUMP(done, ADD(MLOAD(0), CODESIZE()))
label(SELFBALANCE); JUMP(done, EQ(SELFBALANCE(), BALANCE(ADDRESS())))
label(SLOAD); JUMP(done, SLOAD(1))
label(SSTORE); SLOAD(3); SSTORE(3, ADD(SLOAD(3), 1)); JUMP(done, SUB(SLOAD(3)))
label(TLOAD); TSTORE(3, ADD(TLOAD(3), NOT(SLOAD(1)))); JUMP(done, TLOAD(3))
label(LOG1); LOG1(0, 1, 7); JUMP(done)
label(CALL); {_ASKS_CALLER.format("CALL(GAS(), CALLDATALOAD(64), 0, ")}
label(DELEGATECALL); {_ASKS_CALLER.format("DELEGATECALL(GAS(), CALLDATALOAD(64), ")}
label(CREATE); {_create("MSTORE(0, CALLER()); REVERT(0, 32)")}; RETURNDATACOPY(0, 0, 32)
JUMP(identify, MLOAD(0))
""")
"""A second contract, without which the caller, the code and the state would always have one address.

Its input is a label and the addresses of both contracts. It returns those as 1 and 2.
"""
_KINDS_OF_CALL = {"CALL": "0, ", "CALLCODE": "0, ", "DELEGATECALL": ""}
_LIBRARY_CALLS = "\n".join(
    f"label(library_{name}); MSTORE(0); {_words('ADDRESS()', f'SLOAD({LIBRARY_SLOT})', at=32)}"
    f"{name}(GAS(), MLOAD(64), {value}0, 96, 96, 32); JUMP(done, ADD(MUL(2, MLOAD(96))))"
    for name, value in _KINDS_OF_CALL.items()
)
ROUTINES = f"""
label(all_pairs)
operation = DUP1()
{_words(*_OPERANDS, at=256)}
a = 256; output = 704
while LT(a, 704):
    b = 256
    while LT(b, 704):
        JUMP(operation); label(next_pair); MSTORE(output)
        output = ADD(output, 32); b = ADD(b, 32)
    a = ADD(a, 32)
JUMP(done, KECCAK256(704, SUB(output, 704)))

label(precompile)
CALL(GAS(), DUP6(), DUP6(), DUP6(), DUP6(), 0, 0)
if ISZERO(RETURNDATASIZE()):
    MSTORE(0); REVERT(0, 32)
RETURNDATACOPY(0, 0, RETURNDATASIZE())
JUMPI(done, EQ(RETURNDATASIZE(), 32), MLOAD(0))
JUMP(done, KECCAK256(0, RETURNDATASIZE()))

label(context); JUMP(done, ADD(MUL(GAS(), 256), MUL(CALLVALUE(), 2)))
label(delegates); {_call("DELEGATECALL", "context", gas=9_000)}; JUMP(done)
label(stores); SSTORE(1, 5); JUMP(done)
label(stores_deeper); {_call("CALL", "stores", gas=6_000)}; JUMP(done)
label(logs); LOG0(0, 1); JUMP(done)
label(pays); JUMP(done, CALL(0, ADDRESS(), 1, 0, 0, 0, 0))
label(creates); CREATE(0, 0, 0); JUMP(done, 2)
label(reverts); SSTORE(1, 0); LOG1(0, 1, 9); MSTORE(0, 42); REVERT(0, 32)
label(reverts_transient); TSTORE(2, 9); REVERT(0, 0)
{_LIBRARY_CALLS}
"""

_ARITHMETIC = ("ADD", "MUL", "SUB", "DIV", "SDIV", "MOD", "SMOD", "ADDMOD", "MULMOD", "EXP", "SIGNEXTEND")
_LOGIC = ("LT", "GT", "SLT", "SGT", "EQ", "ISZERO", "AND", "OR", "XOR", "NOT", "BYTE")
_SHIFTS = ("SHL", "SHR", "SAR", "CLZ")
_CONTEXT = ("ADDRESS", "ORIGIN", "CALLER", "GASPRICE", "COINBASE", "TIMESTAMP", "NUMBER", "PREVRANDAO")
_CONTEXT_OF_FORKS = ("GASLIMIT", "SELFBALANCE", "BASEFEE", "BLOBHASH", "BLOBBASEFEE")
_FULL = _words("NOT(0)", "NOT(0)")
_CHILD = "MSTORE(0, 0x33FF); RETURN(30, 2)"  # its code destroys it
_FACTORY = "MSTORE(0, ADDRESS()); MSTORE(32, CREATE(0, 0, 0)); REVERT(0, 64)"
_G1, _G2 = (f"MSTORE(32, 5); CALL(GAS(), {16 + n}, 0, 0, {64 << n}, 0, {128 << n}); " for n in (0, 1))

_OPCODES: dict[str, Operation | str] = {
    "PUSH": "; ".join(f"XOR({_BYTES >> 8 * n})" for n in (0, 1, 12, 16, 23, 24, 28, 29, 30)),
    "POP": "POP(1)",
    "JUMPDEST": "JUMPDEST()",
    "JUMP": "JUMP(jumped); label(jumped)",
    "JUMPI": "JUMPI(0, 0); JUMPI(branched, 256); INVALID(); label(branched)",
    "DUP": "; ".join([*map(str, range(16)), *(f"ADD(DUP{n}())" for n in range(1, 17))]),
    "SWAP": "; ".join([*map(str, range(17)), *(f"SWAP{n}()" for n in range(1, 17)), *["SUB()"] * 16]),
    **{name: f"{name}()" for name in ("PC", "MSIZE", "CALLVALUE", "CALLDATASIZE", "CODESIZE")},
    **{name: _optional(f"{name}()") for name in ("PUSH0", "RETURNDATASIZE", "CHAINID")},
    **{name: f"{name}(); 0" for name in _CONTEXT},
    **{name: _optional(f"{name}(); 0") for name in _CONTEXT_OF_FORKS},
    "BLOCKHASH": "BLOCKHASH(NUMBER())",
    "CALLDATALOAD": "CALLDATALOAD(40)",
    "GAS": "GAS()",
}
_MEMORY: dict[str, Operation | str] = {
    "MSTORE": "MSTORE(0, 7)",
    "MLOAD": "MSTORE(0, 7); MLOAD(0)",
    "MSTORE8": "MSTORE8(30, 0x1234); MLOAD(0)",
    "memory expansion": "MLOAD(40001); MSIZE()",
    "memory expansion in steps": "MLOAD(9000); MLOAD(100); MLOAD(9001); MLOAD(20000)",
    "KECCAK256": "XOR(KECCAK256(0, 0), KECCAK256(3, 137))",
    "CALLDATACOPY": f"{_FULL}CALLDATACOPY(1, 50, 33); MLOAD(8)",
    "CODECOPY": f"{_FULL}CODECOPY(1, SUB(CODESIZE(), 9), 33); MLOAD(3)",
    "MCOPY": _optional(f"MSTORE(0, {_BYTES}); MCOPY(5, 0, 33); MCOPY(0, 2, 30); MLOAD(0)"),
    "empty copy": "CALLDATACOPY(99999, NOT(0), 0); MSIZE()",
    "BALANCE": f"BALANCE(ADDRESS()); BALANCE({SALT})",
    "EXTCODESIZE": f"ADD(EXTCODESIZE(ADDRESS()), EXTCODESIZE(ADD({SALT}, 1)))",
    "EXTCODECOPY": f"{_FULL}EXTCODECOPY(ADDRESS(), 0, 1, 33); EXTCODECOPY({SALT}, 9, 0, 3); MLOAD(2)",
    "EXTCODEHASH": _optional(f"XOR(EXTCODEHASH(ADDRESS()), EXTCODEHASH(ADD({SALT}, 2)))"),
}
_STORAGE: dict[str, Operation | str] = {
    "SLOAD": "SLOAD(1); SLOAD(1)",
    "stored state": "ADD(SLOAD(SLOAD(0)), MUL(256, SLOAD(SUB(SLOAD(0), 1))))",
    "SSTORE to a new slot": Operation(
        f"SSTORE({SALT}, 7); SSTORE(NOT({SALT}), 8); SLOAD({SALT})", state_gas=2 * _NEW_SLOT
    ),
    "SSTORE of a change": "SSTORE(3, ADD(SLOAD(3), 1))",
    "SSTORE without a change": "SSTORE(1, 5)",
    "SSTORE that clears": Operation(
        "SSTORE(SLOAD(0), 0); SSTORE(0, ADD(SLOAD(0), 1)); SSTORE(SLOAD(0), 77)", state_gas=_NEW_SLOT
    ),
    "SSTORE that restores": "SSTORE(1, 6); SSTORE(1, 0); SSTORE(1, 5); SSTORE(2, 6); SSTORE(2, 5)",
    "SSTORE that sets and clears": Operation("SSTORE(4, 1); SSTORE(4, 0)", state_gas=_NEW_SLOT),
    "SSTORE within the stipend": _failing("SSTORE(1, 5)", 2_000),
    "TLOAD": _optional("TLOAD(1)"),
    "TSTORE": _optional("TSTORE(1, 7); TLOAD(1)"),
    "INVALID": _failing("INVALID()", 30_000),  # also keeps the refunds below their cap
}
_CALLS: dict[str, Operation | str] = {
    "CALL to no account": f"CALL(0, {SALT}, 0, 0, 0, 0, 0)",
    "RETURN or STOP": f"{_words(7, 8, 9)}STOP()",
    **{name: _call(name, "context") for name in ("CALL", "CALLCODE", "DELEGATECALL", "STATICCALL")},
    "CALL with all gas": _call("CALL", "context", gas="NOT(0)"),
    **{f"{name} with value": _call(name, "context", 1) for name in ("CALL", "CALLCODE")},
    "DELEGATECALL with value": _call("CALL", "delegates", 1),
    "CALL to a new account": _creating(
        f"CALL(0, {SALT}, 1, 0, 0, 0, 0); ADD(BALANCE({SALT}), EXTCODEHASH({SALT}))"
    ),
    "CALL beyond the balance": f"{_call('CALL', 'context')}; {_call('CALL', 'context', 2**99)}; "
    "ADD(RETURNDATASIZE())",
    "RETURNDATACOPY": f"{_call('CALL', 'context')}; RETURNDATACOPY(96, 1, 31); MLOAD(96)",
    "RETURN of less than expected": f"{_FULL}CALL(9000, 4, 0, 64, 3, 0, 32); MLOAD(0)",
}
_IN_LIBRARY = {
    f"{name} under {kind}": Operation(
        f"JUMP(library_{kind}, {_LIBRARY_LABELS[name]})",
        40_000 if name == "CREATE" else 12_000,
        state_gas={"CREATE": _NEW_ACCOUNT, "SSTORE": 12_000}.get(name, 0),
    )
    for kind, further in (
        ("CALL", ("DELEGATECALL", "TLOAD")),
        ("CALLCODE", ()),
        ("DELEGATECALL", ("CODECOPY", "SELFBALANCE", "SSTORE", "TLOAD", "CALL", "CREATE")),
    )
    for name in ("ADDRESS", "CALLER", "SLOAD", "LOG1", *further)
}
_FAILURES: dict[str, Operation | str] = {
    "REVERT": f"{_call('CALL', 'reverts')}; ADD(MUL(256, SLOAD(1)))",
    "REVERT of TSTORE": _optional(f"{_call('CALL', 'reverts_transient')}; TLOAD(2)"),
    **{
        f"STATICCALL that {name.replace('_', ' ')}": _call("STATICCALL", name, gas=gas)
        for name, gas in (
            ("stores", 6_000),
            ("stores_deeper", 9_000),
            ("logs", 1_000),
            ("pays", 14_000),
        )
    },
    "STATICCALL that creates": _burning(_call("STATICCALL", "creates", gas=34_000 + _NEW_ACCOUNT)),
    "out of gas": _failing("MLOAD(0xFFFFFFFF)"),
    "offset beyond 64 bits": _failing(f"MLOAD({2**64})"),
    "JUMP into data": _failing("JUMP(ADD(before_data, 2)); label(before_data); 0x5B"),
    "stack underflow": _failing("POP(); POP(); 0"),
    "full stack": "1020; label(fills); JUMPI(fills, DUP1(SUB(DUP2(1))))",
    "stack overflow": _failing("1021; label(overflows); JUMPI(overflows, DUP1(SUB(DUP2(1))))", 30_000),
    "RETURNDATACOPY beyond the data": _failing("RETURNDATACOPY(0, 0, 1)"),
}
_CREATION: dict[str, Operation | str] = {
    "CREATE": _creating(f"{_create(_CHILD)}; ADD(RETURNDATASIZE(), EXTCODESIZE())"),
    "CREATE2": Operation(
        f"{_create('STOP()', 'CREATE2')}; "
        f"{_words('ADDRESS()', SALT, 'KECCAK256(99, 1)')}MSTORE8(11, 255); "
        f"EQ(AND(KECCAK256(11, 85), {2**160 - 1}))",
        is_optional=True,
        state_gas=_NEW_ACCOUNT,
    ),
    "CREATE2 at a used address": _burning(f"{_create('STOP()', 'CREATE2')}; ISZERO()"),
    "CREATE by a new contract": _creating(
        f"{_create(_FACTORY)}; "
        # The address is the hash of the RLP list of the creator and its nonce, which begins at 1.
        "RETURNDATACOPY(0, 0, 64); MLOAD(32); MSTORE8(10, 0xD6); MSTORE8(11, 0x94); MSTORE8(32, 1); "
        f"EQ(AND(KECCAK256(10, 23), {2**160 - 1}))",
        accounts=2,
    ),
    "CREATE of 0xEF": _burning(f"{_create('MSTORE8(0, 0xEF); RETURN(0, 1)')}; ISZERO()"),
    "CREATE without gas for the code": _burning(f"{_create('RETURN(0, 1999)')}; ISZERO()"),
    "SELFDESTRUCT": _creating(
        f"{_create('SELFDESTRUCT(NOT(ADDRESS()))', value=2)}; "
        "ADD(MUL(256, BALANCE(DUP2())), BALANCE(NOT(DUP1())))",
        accounts=2,
    ),
    "SELFDESTRUCT in a call": _creating(
        f"{_create(_CHILD)}; CALL(9000, DUP6(), 0, 0, 0, 0, 0); ADD(EXTCODESIZE(DUP2()))"
    ),
}
_PRECOMPILES: dict[str, Operation | str] = {
    "ECRECOVER": _precompile(1, 128, _words(7, 27, _SECP256K1_X, 9)),
    "ECRECOVER with a high s": _precompile(1, 128, _words(7, 28, _SECP256K1_X, 2**255), valid=False),
    "ECRECOVER with a wrong v": _precompile(1, 128, _words(7, 256 + 27, _SECP256K1_X, 9), valid=False),
    **{
        name + variant: _precompile(address, size, _words("NOT(9)", 7) if size else "", valid=bool(size))
        for address, name in enumerate(("SHA256", "RIPEMD160", "IDENTITY"), 2)
        for variant, size in (("", 161), (" of nothing", 0))
    },
    "MODEXP": _precompile(5, 256, _words(64, 32, 64, 3, 5, "NOT(0)", 7, 9), 70_000),
    "MODEXP of small numbers": _precompile(5, 192, _words(32, 32, 32, 3, 5, 100), valid=False),
    "MODEXP by zero": _precompile(5, 160, _words(32, 32, 32, 3, 2), valid=False),
    "MODEXP by one": _precompile(5, 192, _words(32, 32, 32, 0, 0, 1), valid=False),
    "ECADD": _precompile(6, 128, _words(1, 2, 1, 2)),
    "ECADD of short input": _precompile(6, 64, _words(1, 2), valid=False),
    "ECADD off the curve": _precompile(6, 128, _words(1, 3, 1, 2), 9_000, valid=False),
    "ECMUL": _precompile(7, 96, _words(1, 2, "NOT(0)"), 50_000),
    "ECPAIRING": _precompile(8, 384, _words(1, 2, *_BN254_G2, 1, _BN254_P - 2, *_BN254_G2), 130_000),
    "ECPAIRING that is false": _precompile(8, 192, _words(1, 2, *_BN254_G2), 90_000, valid=False),
    "ECPAIRING of nothing": _precompile(8, 0, "", 50_000, valid=False),
    "BLAKE2F": _precompile(9, 213, "MSTORE(99, NOT(9)); MSTORE8(3, 12); MSTORE8(196, 3); MSTORE8(212, 1); "),
    "BLAKE2F that is not final": _precompile(9, 213, "MSTORE8(3, 1); ", valid=False),
}
_NEW_PRECOMPILES: dict[str, Operation | str] = {
    "KZG": _precompile(10, 192, f"{_words(ZERO_BLOB_HASH, 7)}MSTORE8(96, 192); MSTORE8(144, 192); ", 60_000),
    "BLS12_MAP_FP_TO_G1": _precompile(16, 64, _words(0, 5)),
    "BLS12_MAP_FP2_TO_G2": _precompile(17, 128, _words(0, 5), 30_000),
    "BLS12_G1ADD": _precompile(11, 256, f"{_G1}CALL(GAS(), 4, 0, 0, 128, 128, 128); "),
    "BLS12_G1MSM": _precompile(12, 160, f"{_G1}MSTORE(128, NOT(0)); ", 30_000),
    "BLS12_G2ADD": _precompile(13, 512, f"{_G2}CALL(GAS(), 4, 0, 0, 256, 256, 256); ", 30_000),
    "BLS12_G2MSM": _precompile(14, 288, f"{_G2}MSTORE(256, 7); ", 60_000),
    "BLS12_PAIRING_CHECK": _precompile(15, 384, _G1, 90_000),
    "P256VERIFY": _precompile(256, 160, _words(1, _P256_X, _P256_X + 1, _P256_X, _P256_Y)),
}
_ENVIRONMENT = {
    **{name: f"{name}()" for name in (*_CONTEXT, *_CONTEXT_OF_FORKS)},
    "BLOCKHASH": "BLOCKHASH(SUB(NUMBER(), 1))",
    "the sender's BALANCE": "BALANCE(ORIGIN())",
    "the proposer's BALANCE": "BALANCE(COINBASE())",
}
_OF_TYPES: dict[str, Operation | str] = {
    "SLOAD of a listed slot": "SLOAD(1)",
    "BLOBHASH of a blob": _optional("BLOBHASH(0)"),
}

DEPLOYMENT, CREATION, REVERTING = "deployment", "creation transaction", "reverted transaction"
BLOB, SET_CODE = 3, 4
SUITES: Mapping[str, Suite] = {
    "prices": Suite(
        200_000,
        {
            "PUSH1": "1",
            **{name: f"{name}(7, 258, 5)" for name in (*_ARITHMETIC, *_LOGIC)},
            **{name: _optional(f"{name}(7, 258)") for name in _SHIFTS},
        },
    ),
    "opcodes": Suite(300_000, _OPCODES | _MEMORY),
    "logs": Suite(
        180_000,
        {f"LOG{n}": f"MSTORE(0, NOT({n})); LOG{n}(1, {33 * n}, 1, 0, NOT(0), 4); 0" for n in range(5)},
    ),
    "legacy transaction": Suite(160_000, _OF_TYPES, 0),
    "arithmetic": Suite(650_000, {f"{name} at the edges": _on_operands(name) for name in _ARITHMETIC}),
    "access-list transaction": Suite(160_000, _OF_TYPES, 1),
    "storage and refunds": Suite(330_000, _STORAGE),
    "logic": Suite(650_000, {f"{name} at the edges": _on_operands(name) for name in (*_LOGIC, *_SHIFTS)}),
    "dynamic-fee transaction": Suite(160_000, _OF_TYPES, 2),
    "refund cap": Suite(
        180_000,
        {
            "SSTORE with a capped refund": Operation(
                "SSTORE(4, 1); SSTORE(4, 0); " * 3 + "0", state_gas=_NEW_SLOT
            )
        },
    ),
    "calls": Suite(280_000, _CALLS),
    "failures": Suite(330_000, _FAILURES),
    REVERTING: Suite(100_000, {"more gas than there is": Operation("0", 65_000_000)}),
    "creation": Suite(550_000, _CREATION),
    CREATION: Suite(200_000, {}),
    "calls of another contract": Suite(200_000, _IN_LIBRARY),
    "precompiles": Suite(520_000, _PRECOMPILES),
    "set-code transaction": Suite(200_000, _OF_TYPES, SET_CODE),
    "new precompiles": Suite(380_000, _NEW_PRECOMPILES),
    "environment": Suite(
        100_000,
        {
            f"value of {name}": Operation(code, 5_000, is_contextual=True)
            for name, code in _ENVIRONMENT.items()
        },
    ),
    "blob transaction": Suite(160_000, _OF_TYPES, BLOB),
}
