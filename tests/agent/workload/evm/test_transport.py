"""Nonces, fees and funding of the EVM client, against a simulated chain in simulated time."""

import pytest

from faults.agent.workload.evm import accounts
from faults.agent.workload.outcomes import ACKED, UNKNOWN, UNSENT, ClientFailure, Pooled
from tests.agent.workload.evm.world import TIMEOUT_S, decode
from tests.builders.evm_chain import Chain, Transaction

pytestmark = pytest.mark.quick


@pytest.fixture(params=[True, False], ids=["eip-1559", "legacy"])
def chain(request):
    chain = Chain("@", decode, london=request.param)
    yield chain
    assert len(set(chain.keys)) == len(chain.keys)
    uses = {(tx.sender, tx.nonce, tx.to, tx.data) for tx in chain.received if tx.data}
    assert len({use[:2] for use in uses}) == len(uses), "a nonce carries one key"


def test_all_senders_are_funded_in_one_block_and_every_write_is_included(world, chain):
    sent = world.start(chain, chain, chain)
    assert world.kinds(sent) == {ACKED}
    assert sorted(chain.keys) == sorted(sent)
    assert len(chain.blocks[1]) == chain.state()[0]["@"] == 6


def test_funding_needs_no_other_node_and_no_unused_key(world, chain):
    chain.blocks.append([Transaction("@", nonce, 1, "other", 1, "") for nonce in range(50)])
    sent = world.start(None, None, chain)
    assert world.kinds(sent[2::3]) == {ACKED}
    assert world.kinds(sent[0::3]) == {UNSENT}


def test_key_without_funds_is_the_clients_failure(world):
    sent = world.start(Chain("other", decode))
    assert world.kinds(sent) == {UNSENT}
    assert all(isinstance(reason, ClientFailure) for _, reason in world.outcomes.values())


def test_halted_chain_acknowledges_nothing_and_is_blamed(world, chain):
    world.start(chain)
    sent = world.run(8, seal=False)
    assert world.outcomes[sent[0]][0] == UNKNOWN
    assert isinstance(world.outcomes[sent[0]][1], Pooled)
    assert not world.acknowledged & set(sent)
    assert world.kinds(world.run(1)) == {ACKED}


def test_dropped_pool_is_refilled(world, chain):
    world.start(chain)
    sent = world.run(1, seal=False)
    chain.pool.clear()
    assert world.kinds(sent + world.run(1)) == {ACKED}


@pytest.mark.parametrize("lost", ["request", "response"])
def test_unanswered_transaction_leaves_no_nonce_gap(world, chain, lost):
    world.start(chain)
    world.loses = lambda method: lost if method == "eth_sendRawTransaction" else ""
    world.run(7)
    world.loses = lambda method: ""
    assert world.kinds(world.run(2)) == {ACKED}


def test_fees_of_waiting_transactions_follow_the_market(world, chain):
    world.start(chain)
    sent = world.run(1, seal=False)
    chain.price *= 10
    assert world.kinds(sent + world.run(1)) == {ACKED}


@pytest.mark.parametrize("kept_blocks", [1, 3], ids=["wipe", "rollback"])
def test_lost_writes_stay_lost_and_do_not_block_later_ones(world, chain, kept_blocks):
    assert world.kinds(world.start(chain, chain)) == {ACKED}
    del chain.blocks[kept_blocks:]
    lost = world.acknowledged - set(chain.keys)
    world.run(0.5, send=False)
    assert world.kinds(world.run(2)) == {ACKED}
    assert world.acknowledged - set(chain.keys) == lost != set()


def test_reorg_that_returns_transactions_to_the_pool_loses_nothing(world, chain):
    world.start(chain)
    chain.pool |= {tx[:2]: tx for _ in range(2) for tx in chain.blocks.pop()}
    assert world.kinds(world.run(1.5, seal=False)) == {ACKED}
    assert world.acknowledged <= set(chain.keys)


def test_node_that_resynchronises_displaces_no_transaction(world, chain):
    world.start(chain, chain)
    world.chains[0] = wiped = Chain("@", decode)
    sent = world.run(2, seal=False)
    chain.received += wiped.received
    world.chains[0] = chain
    assert world.kinds(sent[4:]) == {ACKED}
    assert world.acknowledged <= set(chain.keys)


def test_both_sides_of_a_fork_fund_the_same_senders(world):
    sides = Chain("@", decode), Chain("@", decode)
    world.start(*sides)
    left, right = ([tx for tx in side.blocks[1] if tx.nonce < 3] for side in sides)
    assert left == right != []


def test_write_is_acknowledged_only_at_the_confirmation_depth(world, chain):
    world.start(chain, behind=2)
    world.run(1, send=False, seal=False)
    assert world.acknowledged == {tx.data for block in chain.blocks[:-2] for tx in block if tx.data} != set()
    del chain.blocks[-2:]
    world.run(4)
    assert world.acknowledged <= set(chain.keys)


def test_stream_that_continues_on_another_host_reuses_no_nonce(world, chain):
    world.start(chain)
    world.clients[0].close()
    del chain.blocks[2:]
    chain.pool.clear()
    world.clients[0] = world.client(0, number=6)
    assert world.kinds(world.run(2)) == {ACKED}


def test_first_funding_builds_no_backlog(world, chain):
    world.chains, world.behind = [chain], 0
    world.clients = [world.client(0)]
    sent = world.run(3, seal=False)
    assert world.kinds(sent[:-1]) == {UNSENT}
    assert world.kinds(sent[-1:]) == {ACKED}


def test_rejected_funding_gives_the_nodes_reason(world, chain):
    chain.eth_sendRawTransaction = lambda _: int("intrinsic gas too low")
    sent = world.start(chain)
    assert "intrinsic gas too low" in world.outcomes[sent[0]][1]
    assert isinstance(world.outcomes[sent[0]][1], ClientFailure)


def test_reverted_funding_is_the_clients_failure(world, chain):
    chain.funding_gas, chain.eth_estimateGas = 200_000, lambda _: int("unsupported")
    sent = world.start(chain)
    assert isinstance(world.outcomes[sent[0]][1], ClientFailure)


def test_gas_follows_the_nodes_estimates(world, chain):
    chain.funding_gas = 200_000
    sent = world.start(chain)
    chain.gas = 90_000
    assert world.kinds(sent + world.run(2)) == {ACKED}


def test_minimum_price_is_paid_while_the_base_fee_falls(world, chain):
    chain.min_price, chain.eth_maxPriorityFeePerGas = 1000, lambda: "0x0"
    world.start(chain)
    for _ in range(10):
        chain.price = chain.price * 7 // 8
        assert world.run(0.5)[0] in chain.keys


def test_tip_does_not_chase_a_price_that_follows_it(world):
    chain = Chain("@", decode)
    chain.eth_gasPrice = lambda: hex(chain.price + (chain.received[-1].tip if chain.received else 0))
    world.start(chain)
    assert len({tx.tip for tx in chain.received}) == 1


def test_pool_limit_per_sender_delays_no_write(world, chain):
    chain.slots = 16
    world.start(chain, chain, in_flight=48)
    sent = world.run(20, seal=False)
    chain.seal()
    assert set(sent) <= set(chain.keys)


def test_lost_writes_of_idle_senders_stay_lost_and_block_nothing(world, chain):
    world.start(chain, in_flight=48)
    assert world.kinds(world.run(4.5, seal=False)[2:]) == {ACKED}
    lost = {tx.data for tx in chain.blocks.pop()}
    world.run(2, send=False)
    sent = world.run(10, seal=False)
    chain.seal()
    assert set(sent) <= set(chain.keys)
    assert not lost & set(chain.keys)


def test_missing_old_state_does_not_stop_the_writes_that_would_advance_the_chain(world, chain):
    world.start(chain, behind=2)
    restarted_at, counted = len(chain.blocks) - 1, chain.eth_getTransactionCount

    def count_since_restart(address, tag):
        if tag.startswith("0x") and int(tag, 16) < restarted_at:
            raise ValueError("missing trie node")
        return counted(address, tag)

    chain.eth_getTransactionCount = count_since_restart
    world.run(1, send=False, seal=False)
    sent = world.run(2)
    world.run(2)
    assert world.kinds(sent) == {ACKED}


def test_state_that_is_never_available_is_the_reason_for_timeouts(world, chain):
    counted = chain.eth_getTransactionCount
    chain.eth_getTransactionCount = lambda who, tag: int("pruned") if tag[0] == "0" else counted(who, tag)
    sent = world.start(chain, behind=2)
    assert world.kinds(sent) == {UNKNOWN}
    assert "pruned" in world.outcomes[sent[-1]][1]


def test_fees_stay_ahead_of_a_price_that_rises_with_every_block(world, chain):
    world.start(chain)
    seal = chain.seal

    def seal_at_a_higher_price():
        chain.price = chain.price * 9 // 8
        seal()

    chain.seal = seal_at_a_higher_price
    assert world.kinds(world.run(3)) == {ACKED}


@pytest.mark.parametrize("percent", [100, 110])
def test_price_without_a_base_fee_does_not_chase_a_quote_that_follows_it(world, percent):
    chain = Chain("@", decode, london=False)
    chain.eth_gasPrice = lambda: hex(chain.received[-1].price * percent // 100 if chain.received else 1000)
    assert world.kinds(world.start(chain) + world.run(20)) == {ACKED}
    assert {tx.price for tx in chain.received} == {2000}


def test_price_follows_a_minimum_that_rises_a_little(world, chain):
    world.start(chain)
    chain.min_price = 2300
    world.run(2 * TIMEOUT_S)
    assert world.kinds(world.run(2)) == {ACKED}


def dropped(world):
    world.run(TIMEOUT_S, send=False)
    losses = world.clients[0].report(world.now).get("dropped")
    return losses and sorted(str((0, number)) for number, *_ in losses)


@pytest.mark.parametrize("part", [slice(None), slice(1), slice(1, None, 2), slice(0)])
def test_each_dropped_transaction_is_counted_once(world, chain, part):
    world.start(chain)
    world.run(3, seal=False)
    lost = [chain.pool.pop(key).data for key in sorted(chain.pool)[part]]
    assert dropped(world) == sorted(lost)


def test_transaction_that_the_node_still_knows_is_not_dropped(world, chain):
    world.start(chain)
    world.run(2, seal=False)
    chain.pool.clear()
    chain.eth_getTransactionByHash = lambda _: {}
    assert dropped(world) == []


def test_evicted_cheap_transaction_is_not_dropped(world, chain):
    world.start(chain)
    world.run(2, seal=False)
    chain.price, chain.pool = 10 * chain.price, {}
    assert dropped(world) == []


def test_transaction_of_an_orphaned_block_is_not_dropped(world, chain):
    world.start(chain, behind=6)
    world.run(3)
    del chain.blocks[-4:]
    assert dropped(world) == []


def test_pool_of_a_node_that_only_forwards_is_not_observed(world, chain):
    count = chain.eth_getTransactionCount
    chain.eth_getTransactionCount = lambda address, tag: count(address, tag.replace("pending", "latest"))
    world.start(chain)
    world.run(3, seal=False)
    assert dropped(world) is None


def strand(chain, is_stranded):
    """Let the chain grow without these pooled transactions, as if the node's peers had ignored them."""
    seal = chain.seal

    def seal_others():
        held = {key: chain.pool.pop(key) for key, tx in list(chain.pool.items()) if is_stranded(tx)}
        seal()
        chain.pool |= held
        chain.blocks.append([])

    chain.seal = seal_others


def test_stranded_transactions_fail_but_do_not_block_later_writes(world, chain):
    world.start(chain)
    sent = world.run(2, seal=False)
    strand(chain, set(chain.pool.values()).__contains__)
    world.run(12)
    assert world.kinds(sent) == {UNKNOWN}
    assert world.kinds(world.run(2)) == {ACKED}


def test_node_that_passes_nothing_on_keeps_failing_at_a_bounded_price(world, chain):
    world.start(chain)
    usual = chain.received[-1].price
    strand(chain, lambda tx: True)
    assert world.kinds(world.run(2)) == {UNKNOWN}
    world.run(60, send=False)
    assert usual < max(tx.price for tx in chain.received) < 1.5 * usual


def test_halted_chain_raises_no_fee(world, chain):
    world.start(chain)
    world.run(20, seal=False)
    assert len({tx.price for tx in chain.received}) == 1


def test_drop_behind_a_stranded_transaction_is_counted(world, chain, monkeypatch):
    world.start(chain)
    world.run(3, seal=False)
    world.run(2, send=False, seal=False)
    lost, turns = chain.pool.pop(max(chain.pool, key=lambda key: key[1])).data, iter([True])
    monkeypatch.setattr(accounts.Transaction, "take_speed_up", lambda *_: next(turns, False))
    world.run(2, send=False, seal=False)
    assert dropped(world) == [lost]


def test_writes_of_an_overload_share_the_senders(world, chain):
    world.start(chain)
    extra = [(-1, number) for number in range(40)]
    for request in extra:
        world.clients[0].write_extra(request, str(request).encode(), b"", world.now + TIMEOUT_S)
    assert world.kinds([*map(str, extra), *world.run(1)]) == {ACKED}


def test_rejected_large_write_blocks_no_other(world, chain, monkeypatch):
    world.start(chain)
    respond = chain.respond
    rejection = {"error": {"code": -32000, "message": "oversized data"}}
    monkeypatch.setattr(chain, "respond", lambda call: rejection if "x" * 99 in str(call) else respond(call))
    for number, data in enumerate((b"small", b"x" * 99, b"smaller")):
        world.clients[0].write_large((-1, number), data, b"", world.now + TIMEOUT_S)
    assert world.kinds(world.run(1)) == {ACKED}
    assert [world.outcomes[str((-1, number))][0] == ACKED for number in range(3)] == [True, False, True]
