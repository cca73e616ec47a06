"""The contract on py-evm, an independent EVM: its results repeat, and show a change to any opcode."""

import re
from functools import cache
from itertools import count

import pytest
from eth.chains.base import MiningChain
from eth.db.atomic import AtomicDB
from eth.vm.forks import IstanbulVM, PragueVM
from eth_keys.datatypes import PrivateKey

from faults.agent.workload.evm import contract
from faults.agent.workload.evm.assembler import OPCODES
from faults.agent.workload.evm.operations import CREATION, REVERTING, SUITES

pytestmark = [pytest.mark.long, pytest.mark.filterwarnings("ignore:SELFDESTRUCT")]
KEY, PREFIX = PrivateKey(b"1" * 32), "st3fa9c1"
SENDER = KEY.public_key.to_canonical_address()
SLOW = ("arithmetic", "logic", "precompiles", "new precompiles")
_salts = count()


class Machine:
    def __init__(self, rules):
        account = {"balance": 10**24, "nonce": 0, "code": b"", "storage": {}}
        header = {"difficulty": 0, "gas_limit": 10**7, "nonce": bytes(8), "timestamp": 1}
        chain = MiningChain.configure(vm_configuration=((0, rules),), chain_id=7)
        self.vm = chain.from_genesis(AtomicDB(), header, {SENDER: account}).get_vm()
        self.address = self._apply(b"", contract.contract().deployment, 1_700_000)[0].msg.storage_address

    def _apply(self, to, data, gas):
        state = self.vm.state
        transaction = self.vm.create_unsigned_transaction(
            nonce=state.get_nonce(SENDER),
            gas_price=10**10,
            gas=gas,
            to=to,
            value=10,
            data=bytes.fromhex(data[2:]),
        ).as_signed_transaction(KEY)
        state.lock_changes()
        run = state.apply_transaction(transaction)
        return run, self.vm.finalize_gas_used(transaction, run)

    def results(self, suite, gas=0):
        data = contract.input_of(suite, PREFIX, str(next(_salts)))
        assert contract.suite_of(data, PREFIX) == suite
        run, gas = self._apply(b"" if suite == CREATION else self.address, data, gas or SUITES[suite].limit)
        logs = [
            {"address": address.hex(), "topics": [*map(hex, topics)], "data": "0x" + data.hex()}
            for address, topics, data in run.get_log_entries()
        ]
        receipt = {"status": hex(run.is_success), "gasUsed": hex(gas), "logs": logs}
        return contract.read_receipt(suite, self.address.hex(), receipt)[0]


machine = cache(Machine)


@cache
def usual(suite, rules=PragueVM):
    return machine(rules).results(suite)


@pytest.mark.sampled(6)
@pytest.mark.parametrize("rules", [IstanbulVM, PragueVM])
@pytest.mark.parametrize("suite", [one for one in SUITES if one not in SLOW])
def test_suite_fits_its_gas_and_repeats_its_results(suite, rules):
    assert usual(suite, rules)[contract.STATUS] == str(int(suite != REVERTING))
    assert machine(rules).results(suite) == usual(suite, rules)


def unsupported(rules, suites, mark=contract.UNSUPPORTED):
    return {name for one in suites for name, text in usual(one, rules).items() if mark in text}


def test_only_what_needs_a_missing_opcode_is_untested():
    suites = [one for one in SUITES if one not in SLOW]
    assert not unsupported(PragueVM, suites, contract.UNTESTED)
    assert unsupported(IstanbulVM, suites, contract.UNTESTED) == {
        "TLOAD under CALL",
        "TLOAD under DELEGATECALL",
    }


@pytest.mark.parametrize(
    ("suite", "operation"),
    [("creation", "CREATE"), ("calls of another contract", "CREATE under DELEGATECALL")],
)
def test_an_operation_that_the_rules_make_too_dear_is_untested(monkeypatch, suite, operation):
    with_opcode(monkeypatch, "CREATE", lambda run: run.consume_gas(10**6, "repriced"))
    assert contract.UNTESTED in machine(PragueVM).results(suite, gas=5 * 10**6)[operation]


def test_a_rollups_charge_for_data_is_compared_only_within_a_transaction():
    receipts = [
        {"status": "0x1", "logs": [], "gasUsed": hex(500 + n), "gasUsedForL1": hex(n)} for n in (16, 32)
    ]
    first, second = (contract.read_receipt("prices", "0x1", one) for one in receipts)
    assert first[0] == second[0]
    assert first[1] != second[1]


@pytest.mark.full
def test_what_the_rules_lack_is_unsupported():
    assert all(usual(suite)[contract.STATUS] == "1" for suite in SLOW)
    assert not unsupported(PragueVM, SLOW, contract.UNTESTED)
    assert unsupported(PragueVM, SUITES) == {"CLZ", "CLZ at the edges", "P256VERIFY"}
    assert unsupported(IstanbulVM, ["opcodes"]) == {"PUSH0", "BASEFEE", "BLOBHASH", "BLOBBASEFEE", "MCOPY"}


def test_refunds_are_on_both_sides_of_their_cap(monkeypatch):
    before = {suite: usual(suite) for suite in ("storage and refunds", "refund cap")}
    with_opcode(monkeypatch, "SSTORE", lambda run: run.refund_gas(1))
    assert [suite for suite in before if machine(PragueVM).results(suite) != before[suite]] == [
        "storage and refunds"
    ]


def with_opcode(monkeypatch, name, change):
    opcodes = machine(PragueVM).vm.state.computation_class.opcodes
    original = opcodes[OPCODES[name]]

    def changed(computation):
        change(computation)
        original(computation=computation)

    changed.mnemonic = name
    monkeypatch.setitem(opcodes, OPCODES[name], changed)


@pytest.mark.sampled(15)
@pytest.mark.parametrize(
    "name", [one for one in OPCODES if not re.fullmatch(r"CLZ|STOP|INVALID|(DUP|SWAP)(1?[2-5]|[6-9])", one)]
)
def test_the_first_operation_that_differs_names_a_repriced_opcode(monkeypatch, name):
    before = {suite: usual(suite) for suite in contract.CALLABLE if suite not in SLOW}
    with_opcode(monkeypatch, name, lambda run: run.consume_gas(1, "repriced"))
    first = next(
        operation
        for suite in before
        for operation, text in machine(PragueVM).results(suite).items()
        if text != before[suite][operation] and operation not in (contract.OVERHEAD, contract.GAS_USED)
    )
    assert {name, name.rstrip("0123456789")} & set(first.split())


@pytest.mark.parametrize(
    "name", ["ADDRESS", "SELFBALANCE", "SLOAD", "SSTORE", "TLOAD", "TSTORE", "LOG1", "CALL", "CREATE"]
)
def test_an_opcode_that_acts_on_the_account_of_its_code_changes_a_result(monkeypatch, name):
    suite, broken = "calls of another contract", Machine(PragueVM)
    before, opcodes = usual(suite), broken.vm.state.computation_class.opcodes
    original = opcodes[OPCODES[name]]

    def confused(computation):
        with monkeypatch.context() as patch:
            patch.setattr(computation.msg, "_storage_address", computation.msg.code_address or None)
            original(computation=computation)

    confused.mnemonic = name
    assert broken.results(suite) == before
    monkeypatch.setitem(opcodes, OPCODES[name], confused)
    assert broken.results(suite) != before
