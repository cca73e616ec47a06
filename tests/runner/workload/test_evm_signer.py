"""The signer's transactions equal those of eth-account."""

import pytest
from eth_account import Account

from runner.workload import evm_signer

KEY = "0x" + "5e" * 32


@pytest.mark.parametrize(
    ("tip", "fees"), [(None, {"gasPrice": 9}), (0, {"maxFeePerGas": 9, "maxPriorityFeePerGas": 0})]
)
def test_signed_transaction_equals_that_of_the_reference_library(monkeypatch, tip, fees):
    monkeypatch.setenv("EVM_KEY", KEY)
    common = {"nonce": 0, "gas": 30_000, "value": 10**20}
    request = {"from": "", "to": "one", "chain": 43112, "price": 9, "tip": tip, "data": "key", **common}
    reference = {"to": evm_signer.respond("one"), "chainId": 43112, "data": b"key", **fees, **common}
    assert evm_signer.respond(request) == Account.sign_transaction(reference, KEY).raw_transaction
