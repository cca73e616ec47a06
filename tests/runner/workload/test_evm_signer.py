"""The signer's transactions equal those of eth-account."""

from hashlib import sha256

import pytest
import rlp
from eth_account import Account

from faults.agent.workload.evm.operations import ZERO_BLOB_HASH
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


@pytest.mark.parametrize("kind", [1, 2, 3, 4])
def test_typed_transaction_has_the_signature_of_the_reference_library(monkeypatch, kind):
    monkeypatch.setenv("EVM_KEY", KEY)
    common, contract = {"nonce": 3, "gas": 90_000, "value": 1, "type": kind}, "0x" + "11" * 20
    request = {
        "from": "",
        "to": "",
        "chain": 7,
        "price": 9,
        "tip": 2,
        "input": "0x00ff",
        "slots": [1],
        **common,
    }
    to = Account.from_key(KEY).address
    reference = {"to": to, "chainId": 7, "data": "0x00ff", **common}
    reference["accessList"] = [{"address": to, "storageKeys": [f"0x{1:064x}"]}]
    reference |= {"gasPrice": 9} if kind == 1 else {"maxFeePerGas": 9, "maxPriorityFeePerGas": 2}
    if kind == 3:
        request["blob_hash"] = f"{ZERO_BLOB_HASH:064x}"
        reference |= {"maxFeePerBlobGas": 9, "blobVersionedHashes": [f"0x{ZERO_BLOB_HASH:064x}"]}
    if kind == 4:
        request["delegate"] = contract
        reference["authorizationList"] = [
            Account.sign_authorization({"chainId": 7, "address": contract, "nonce": 0}, KEY)
        ]
    signed = evm_signer.respond(request)
    if kind == 3:
        payload, _, (commitment,), _ = rlp.decode(signed[1:])
        assert sha256(commitment).digest()[1:] == ZERO_BLOB_HASH.to_bytes(32)[1:]
        signed = signed[:1] + rlp.encode(payload)
    assert signed == Account.sign_transaction(reference, KEY).raw_transaction
