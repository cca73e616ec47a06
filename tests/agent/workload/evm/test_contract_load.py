"""The sender and the reader of the contract load, against a chain whose operations all give one number."""

import json
from typing import NamedTuple

import pytest

from faults.agent.workload.evm.contract import CALLABLE, suite_of
from faults.agent.workload.evm.execution_reader import ExecutionReader
from faults.agent.workload.evm.operations import DEPLOYMENT, REVERTING, SET_CODE, SUITES
from faults.agent.workload.evm.rpc import Rpc
from faults.agent.workload.outcomes import ACKED
from tests.agent.workload.evm.world import decode
from tests.builders.evm_chain import Chain, Transaction

pytestmark = pytest.mark.quick
Call = NamedTuple("Call", [*Transaction.__annotations__.items(), ("input", str), ("type", int)])
BLOBS = "blob transaction"


class ContractChain(Chain):
    def __init__(self):
        super().__init__("@", self._decode)
        self.rejected_type = self.ignored_type = -1
        self.result = lambda height: 1

    def _decode(self, raw):
        fields = json.loads(raw)
        if fields.get("type") == self.rejected_type:
            raise ValueError("transaction type not supported")
        call = Call(
            *decode(raw)._replace(data=fields.get("data", "")), fields.get("input", "0x"), fields.get("type")
        )
        return call._replace(price=0) if call.type == self.ignored_type else call

    def eth_estimateGas(self, call):
        return super().eth_estimateGas(call) if "to" in call else hex(150_000)

    def eth_getCode(self, address, _tag):
        return "00" * 99 * any(f"{tx.sender}/{tx.nonce}" == address for block in self.blocks for tx in block)

    def eth_getBlockByNumber(self, tag, full):
        block = super().eth_getBlockByNumber(tag, full)
        own = enumerate(self.blocks[height := int(block["number"], 16)])
        transactions = [{"hash": f"{height} {n}", "to": tx.to, "input": tx.input} for n, tx in own]
        return block | {"timestamp": hex(height), "gasLimit": hex(8 * 10**6), "transactions": transactions}

    def eth_getTransactionReceipt(self, position):
        height = hex(int(position.split()[0]))
        return {"status": "0x1", "gasUsed": "0x9", "logs": [], "blockNumber": height, "blockHash": height}

    def eth_call(self, call, tag):
        return "0x" + f"{1:064x}{self.result(int(tag, 16)):064x}" * ((len(call["data"]) - 66) // 8)


def suites(chain):
    return {suite_of(tx.input, "st") for block in chain.blocks for tx in block} - {None}


def start(world, chain, seconds=10):
    return world.start(chain, contracts=[0, 1]) + world.run(seconds)


def rejected(world):
    return set(world.clients[0].report(world.now)["rejected"])


def test_rejected_type_is_reported_and_the_others_are_sent(world):
    chain = ContractChain()
    chain.rejected_type = 1
    assert world.kinds(start(world, chain)) == {ACKED}
    assert rejected(world) == SUITES.keys() - suites(chain) == {"access-list transaction", BLOBS}


def test_type_that_is_never_included_delays_no_write_and_hides_no_other_suite(world):
    chain = ContractChain()
    chain.ignored_type = 1
    assert world.kinds(start(world, chain, 40)) == {ACKED}
    assert SUITES.keys() - suites(chain) == {"access-list transaction", BLOBS}


def test_chain_that_executes_no_code_gets_only_writes(world):
    chain = Chain("@", decode)
    assert world.kinds(start(world, chain, 2)) == {ACKED}
    assert rejected(world) == {DEPLOYMENT}
    assert all(tx.data is not None for tx in chain.received)


class PricedChain(ContractChain):
    """A call needs what its largest operation asks for, and ``surcharge``. Estimates have no upper limit."""

    surcharge = 0

    def needed(self, data):
        asked = (1000 * int(data[at + 4 : at + 8], 16) for at in range(2, len(data) - 64, 8))
        return 25_000 + max(asked, default=0) + self.surcharge

    def eth_estimateGas(self, call):
        is_suite = "to" in call and suite_of(call.get("data", ""), "st")
        return hex(self.needed(call["data"])) if is_suite else super().eth_estimateGas(call)

    def eth_call(self, call, tag):
        if "to" in call and int(call["gas"], 16) < self.needed(call["data"]):
            raise ValueError("execution reverted")
        return "0x"

    def failed(self, since=0):
        calls = [tx for block in self.blocks[since:] for tx in block if suite_of(tx.input, "st")]
        calls = [tx for tx in calls if tx.to != "@None"]
        assert len({suite_of(tx.input, "st") for tx in calls}) == len(SUITES) - 2
        return {suite_of(tx.input, "st") for tx in calls if tx.gas < self.needed(tx.input)}


@pytest.mark.parametrize("surcharge", [0, 3_000_000])
def test_only_the_reverting_transaction_lacks_gas_and_high_limits_starve_no_suite(world, surcharge):
    chain = PricedChain()
    chain.surcharge = surcharge
    start(world, chain, 15)
    assert chain.failed() == {REVERTING}


def test_limits_follow_a_fork(world):
    start(world, chain := PricedChain())
    chain.surcharge, fork = 500_000, len(chain.blocks)
    world.run(10)
    assert chain.failed(since=fork + 2) == {REVERTING}


def test_a_delegation_pays_for_a_new_account(world):
    chain = PricedChain()
    chain.funding_gas = 500_000
    start(world, chain)
    assert min(tx.gas for tx in chain.received if tx.type == SET_CODE) > 500_000


def test_lost_contract_is_deployed_again(world):
    start(world, chain := ContractChain())
    chain.blocks, chain.pool = [[]], {}
    world.run(25)
    assert SUITES.keys() - suites(chain) == {BLOBS}


@pytest.mark.parametrize("is_fork", [True, False])
def test_changed_call_is_repeated_at_the_previous_block(world, is_fork):
    start(world, chain := ContractChain(), 0)
    reader = ExecutionReader(Rpc(world, None, {"node": "0", "port": 1}), "st")
    world.run(10)
    before = reader.report(world.now)["executions"]
    assert {one["suite"] for one in before if "transaction" in one} == SUITES.keys() - {BLOBS}
    fork = len(chain.blocks) * is_fork
    chain.result = lambda height: 1 + (height >= fork)
    world.run(5)
    (*_, last), (again, new, *_) = (
        [one for one in part if one["suite"] == CALLABLE[0] and "time" in one]
        for part in (before, reader.report(world.now)["executions"])
    )
    assert again["height"] == last["height"] < new["height"]
    assert (again["results"] == last["results"], again["results"] == new["results"]) == (is_fork, not is_fork)
