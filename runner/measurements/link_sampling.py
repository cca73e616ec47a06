"""Planning of link measurements: the pairs, packet counts and send rates.

This module also derives the tolerances that heartbeats and reachability scans need on degraded links. It is
pure; random choices depend on the seed.
"""

from __future__ import annotations

import math
import random
from collections import Counter
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, replace
from functools import partial
from itertools import islice, product
from typing import Any

from faults.fault import Hit
from faults.model import LinkCondition, NetworkModel
from runner.networks.agents.fleet import LEAD_TIME_S
from runner.plan.changes import active_units
from runner.plan.model import PlannedOccurrence
from runner.verification.packet_stats import MAX_TESTED_BIT_S, PROBABILITIES

Pair = tuple[str, str]
Contrast = tuple[LinkCondition, LinkCondition]
"""A link's conditions with and without a fault."""

PAIRS_PER_LINK = 2
MAX_PAIRS = 16
"""The maximum number of pairs measured per fault. Beyond it, each link gets fewer pairs."""
MAX_SEARCHED_PAIRS = 20_000
"""The maximum number of pairs of one link that are searched for two nodes on the same host."""
MAX_BASELINE_PAIRS = 48
"""Pairs measured before the first fault, for all faults together."""
PACKETS = 400
MAX_PAIR_PPS, MAX_TOTAL_PPS = 200, 2000
"""The maximum packets per second, per pair and for all pairs of a measurement."""
EVENTS = 25
"""How many packets a measurement expects to be lost, duplicated, reordered or corrupted."""
DENSE_PPS, DENSE_PACKETS, DENSE_MAX_S = 10_000, 100_000, 20.0
"""The limits for all pairs of a measurement that needs more than ``PACKETS``: rate, number and duration."""
DENSE_BYTES, CORRUPTIBLE_BYTES = 100, 500
"""The payload of such packets. A corrupted bit must mostly hit the payload, not a header."""
IN_FLIGHT, REORDER_S = 4, 0.5
"""The delayed packets that a reordered one can overtake, and the shortest stream that is so dense."""
MAX_LOCAL_BIT_S = 2.5e9
"""The highest bandwidth limit that is tested within a host, if no other setting can verify the fault."""
MIN_PACKETS = 20
SHORTEST_S = 0.2
WAIT_S = 0.5
TRAIN_S, TRAIN_BITS, TRAIN_MAX_S, TRAIN_TOTAL_BIT_S = 0.75, 40 * 1500 * 8, 3.0, 40e6
"""The monitor process's packet trains: minimum time, bits, maximum time, and total bits/s."""

FALSE_ALARM = 1e-6
"""The accepted probability that consecutive random losses are mistaken for a partition."""
MAX_LOSS_RUN = 200
QUEUE_S, QUEUE_LOSS_RUN = 0.5, 20
"""Allowances for a saturated bandwidth limit: queueing delay and consecutive drops."""


def own_effect(occurrence: PlannedOccurrence, names: Iterable[str], t: float) -> NetworkModel:
    """Return the effect at ``t`` of one fault occurrence on a network without other conditions.

    A momentary fault, such as a restart, leaves the model unchanged.
    """
    model = NetworkModel(tuple(names))
    if occurrence.fault.momentary:
        return model
    # The faulted nodes or links are grouped by the time at which the fault began on them.
    for began_s, nodes_or_links in active_units(occurrence.spans, t).items():
        hit = Hit(chosen=occurrence.chosen, since_s=began_s, units=nodes_or_links)
        model = occurrence.fault.effect(model, hit)
    return model


def chosen_pairs(
    own: NetworkModel,
    total: NetworkModel,
    seed: int,
    together: Callable[[str, str], bool],
    apart: Callable[[str, str], bool] = lambda a, b: False,
) -> list[Pair]:
    """Choose a few random (sender, receiver) pairs on which to verify a link fault, such as a delay.

    Measuring all pairs would take too long. The nodes fall into groups (``blocks``) that have the same link
    conditions, so a few pairs can stand for the whole link between two groups. Each of up to ``MAX_PAIRS``
    links gets up to ``PAIRS_PER_LINK`` pairs, or only one if the total would exceed ``MAX_PAIRS``.

    ``own`` is the network with only this fault, and ``total`` the network with all link conditions. A pair is
    usable if the fault affects it, and ``together`` says that its nodes are on one host. A link without such
    a pair is measured between hosts, where ``apart`` allows that.
    """

    def is_usable(sender: str, receiver: str, allows: Callable[[str, str], bool] = together) -> bool:
        return sender != receiver and allows(sender, receiver) and bool(own.link(sender, receiver))

    order = {node: i for i, node in enumerate(total.nodes)}
    blocks, condition_by_link = total.on_links(LinkCondition)
    sorted_blocks = [sorted(b, key=order.__getitem__) for b in blocks]
    pairs_by_link: dict[tuple[int, int], list[Pair]] = {}
    shuffled_links = random.Random(seed).sample(list(condition_by_link), len(condition_by_link))
    # A link is (source index, destination index) into ``blocks``, the groups of nodes.
    for i, j in shuffled_links:
        links_with_pairs = sum(1 for chosen in pairs_by_link.values() if chosen)
        if links_with_pairs == MAX_PAIRS:
            break
        senders, receivers = sorted_blocks[i], sorted_blocks[j]
        rng = random.Random(f"{seed} measure {senders} {receivers}")
        pairs_by_link[i, j] = _sample_pairs(senders, receivers, rng, is_usable)
        if not pairs_by_link[i, j] and own.link(senders[0], receivers[-1]):
            # The fault affects this link, but random choices easily miss the few pairs that share a host.
            candidates = islice(product(senders, receivers), MAX_SEARCHED_PAIRS)
            usable_pairs = (pair for pair in candidates if is_usable(*pair))
            pairs_by_link[i, j] = list(islice(usable_pairs, PAIRS_PER_LINK))
        if not pairs_by_link[i, j]:
            pairs_by_link[i, j] = _sample_pairs(senders, receivers, rng, partial(is_usable, allows=apart))
    pairs = [pair for chosen in pairs_by_link.values() for pair in chosen]
    if len(pairs) <= MAX_PAIRS:
        return pairs
    return [chosen[0] for chosen in pairs_by_link.values() if chosen]


def _sample_pairs(
    senders: list[str], receivers: list[str], rng: random.Random, is_usable: Callable[[str, str], bool]
) -> list[Pair]:
    """Choose up to ``PAIRS_PER_LINK`` distinct, usable (sender, receiver) pairs at random."""
    pairs: list[Pair] = []
    for _ in range(20):  # the attempts are limited, because there may be too few usable pairs
        sender, receiver = rng.choice(senders), rng.choice(receivers)
        if (sender, receiver) not in pairs and is_usable(sender, receiver):
            pairs.append((sender, receiver))
        if len(pairs) == PAIRS_PER_LINK:
            break
    return pairs


@dataclass(frozen=True)
class Request:
    """A ``measure`` request: pairs, packets per pair, duration, bandwidth to test and timeout."""

    pairs: tuple[Pair, ...]
    count: int
    over_s: float
    rate: float | None
    wait_s: float
    trains: int | None = None
    """The number of pairs, counted from the first, whose bandwidth is tested. None stands for all."""
    size: int | None = None
    """The payload of the stream's packets in bytes; None for the monitor's default."""

    @property
    def skips_bandwidth(self) -> bool:
        """Whether there was no time to test a bandwidth limit."""
        return self.rate is not None and self.trains == 0

    @property
    def lasts_s(self) -> float:
        """The maximum duration of the measurement."""
        trains = len(self.pairs) if self.trains is None else self.trains
        bandwidth_test_s = 0.0 if self.rate is None else _bandwidth_test_s(trains, self.rate, self.wait_s)
        return self.over_s + self.wait_s + bandwidth_test_s

    @property
    def within_s(self) -> float:
        """The timeout for the response."""
        return 10.0 + 2 * self.lasts_s


def requests(
    conditions: Mapping[Pair, LinkCondition],
    room_s: float,
    host_of: Callable[[str], str],
    contrasts: Mapping[Pair, Contrast] | None = None,
) -> list[Request]:
    """Plan the measurements that verify the link conditions of these (sender, receiver) pairs.

    Pairs with the same hosts and the same bandwidth limit share one measurement. It sends
    ``PACKETS`` packets per pair, or fewer if it would otherwise not fit into ``room_s`` seconds. A
    measurement is omitted if that leaves too little time or too few packets. It sends more if that is needed
    to tell apart the two conditions that ``contrasts`` has for a pair. A baseline has none.
    """
    contrasts = contrasts or {}
    pairs_by_host_and_rate: dict[tuple[frozenset[str], float | None], list[Pair]] = {}
    for pair, condition in conditions.items():
        hosts = frozenset(map(host_of, pair))
        is_only_proof = len(hosts) == 1 and pair in contrasts and _differ_only_in_rate(*contrasts[pair])
        highest = MAX_LOCAL_BIT_S if is_only_proof else MAX_TESTED_BIT_S
        rate = condition.rate_bit_s if (condition.rate_bit_s or 0) <= highest else None
        pairs_by_host_and_rate.setdefault((hosts, rate), []).append(pair)
    planned = []
    for (hosts, rate), pairs in pairs_by_host_and_rate.items():
        max_delay_s = max(
            conditions[measured_pair].delay_s + conditions[measured_pair].jitter_s for measured_pair in pairs
        )
        wait_s = WAIT_S + 2 * max_delay_s
        # Two hosts start together after a lead time, and never cut a wait for packets short.
        lead_s = 0.0 if len(hosts) == 1 else LEAD_TIME_S + (0.0 if rate is None else wait_s)
        available_s = room_s - max_delay_s - lead_s
        stream = _Stream.of(len(pairs), [contrasts[pair] for pair in pairs if pair in contrasts], rate)
        full_duration_s = stream.full_duration_s
        trains = 0
        if rate is not None:
            # One round of trains may shorten the stream of packets. Further rounds use only spare time.
            round_s = _bandwidth_test_s(1, rate, wait_s=max_delay_s)
            spare_s = max(available_s - full_duration_s, min(round_s, available_s - SHORTEST_S))
            trains = sum(_bandwidth_test_s(n + 1, rate, max_delay_s) <= spare_s for n in range(len(pairs)))
            available_s -= _bandwidth_test_s(trains, rate, max_delay_s)
            if not trains and all(conditions[pair] == LinkCondition(rate_bit_s=rate) for pair in pairs):
                continue
        duration_s = min(available_s, full_duration_s)
        if duration_s >= SHORTEST_S and (count := stream.count(duration_s)) >= MIN_PACKETS:
            size = stream.dense_bytes if count > PACKETS else None
            planned.append(Request(tuple(pairs), count, duration_s, rate, wait_s, trains, size))
    return planned


def _differ_only_in_rate(one: LinkCondition, other: LinkCondition) -> bool:
    return replace(one, rate_bit_s=other.rate_bit_s) == other


@dataclass(frozen=True)
class _Stream:
    """The packets that each of a measurement's pairs needs, before any bandwidth test."""

    pairs: int
    needed: int
    """The packets that show the rarest impairment."""
    needed_pps: float
    """The packets per second that show reordering."""
    dense_pps: float
    dense_bytes: int

    @classmethod
    def of(cls, pairs: int, contrasts: list[Contrast], rate: float | None) -> _Stream:
        needed, needed_pps = 0, 0.0
        # Verification pools the pairs that have the same two probabilities.
        pools = Counter(
            (name, getattr(a, name), getattr(b, name)) for a, b in contrasts for name in PROBABILITIES
        )
        for (_, p, q), pooled in pools.items():
            total = EVENTS * max(p, q) / (p - q) ** 2 if p != q else 0
            if total <= 3 * DENSE_PACKETS:  # beyond that, the most packets allowed would prove nothing
                needed = max(needed, min(math.ceil(total / pooled), DENSE_PACKETS // pairs))
        for one, other in contrasts:
            if one.reorder != other.reorder and (delay_s := max(one.delay_s, other.delay_s)):
                needed_pps = max(needed_pps, IN_FLIGHT / delay_s)
        size = CORRUPTIBLE_BYTES if any(c.corrupt for both in contrasts for c in both) else DENSE_BYTES
        # The stream takes at most half of a bandwidth limit. 60 bytes allow for the headers.
        dense_pps = min(DENSE_PPS / pairs, rate / 2 / 8 / (size + 60) if rate else math.inf)
        return cls(pairs, needed, min(needed_pps, dense_pps), dense_pps, size)

    @property
    def full_duration_s(self) -> float:
        """The duration of the stream if there is time for it."""
        usual_s = max(PACKETS / MAX_PAIR_PPS, PACKETS * self.pairs / MAX_TOTAL_PPS)
        if self.needed_pps:
            usual_s = min(usual_s, max(REORDER_S, PACKETS / self.needed_pps))
        return max(usual_s, min(self.needed / self.dense_pps, DENSE_MAX_S) if self.needed > PACKETS else 0)

    def count(self, duration_s: float) -> int:
        """Return the packets per pair to send in this time."""
        # The packets per second (PPS) are limited both for each pair and for all pairs together.
        usual = min(PACKETS, MAX_PAIR_PPS * duration_s, MAX_TOTAL_PPS * duration_s / self.pairs)
        dense = min(self.needed, round(self.dense_pps * duration_s))
        return int(min(max(usual, dense, self.needed_pps * duration_s), DENSE_PACKETS))


def _bandwidth_test_s(pairs: int, rate: float, wait_s: float) -> float:
    """Return the seconds that a bandwidth test takes for this number of node pairs.

    The test sends each pair a burst of packets (a train). ``rate`` is the bandwidth limit in bit/s, and
    ``wait_s`` the time to wait for a burst's last packet.
    """
    burst_s = min(max(TRAIN_S, TRAIN_BITS / rate), TRAIN_MAX_S)
    # Pairs are tested in rounds, with as many at once as the total bandwidth of the test allows.
    rounds = math.ceil(pairs / max(1, TRAIN_TOTAL_BIT_S // rate))
    margin_s = 0.3
    return rounds * (burst_s + wait_s + margin_s)


def link_tolerances(models: Iterable[NetworkModel], names: tuple[str, ...]) -> dict[str, Any] | None:
    """Return how much delay and loss to tolerate on each link before it counts as cut.

    Without this, heartbeats and reachability scans would mistake a slow or lossy link for a partition.
    ``models`` are the states of the network to allow for, and each link gets its worst case among them.
    Return None if no link is degraded.

    The result has ``blocks``, which are groups of nodes, and ``pairs``. Each entry of ``pairs`` is [source
    block, destination block, longest transit time, consecutive losses that indicate a cut].
    """
    # Reduce each model to its link rules, and drop the duplicates and the models without any.
    rules_by_model = [
        tuple(rule for rule in model.rules if isinstance(rule.condition, LinkCondition)) for model in models
    ]
    link_models = [
        NetworkModel(names, rules=link_rules) for link_rules in dict.fromkeys(rules_by_model) if link_rules
    ]
    if not link_models:
        return None
    # Combine all rules, to split the nodes into groups (blocks) that every single model treats alike.
    combined = NetworkModel(
        names, rules=tuple(dict.fromkeys(rule for model in link_models for rule in model.rules))
    )
    order = {node: i for i, node in enumerate(names)}
    blocks = [sorted(block, key=order.__getitem__) for block in combined.blocks()]
    # (Source block, destination block) → the longest transit time and the longest run of losses so far.
    worst: dict[tuple[int, int], tuple[float, int]] = {}
    for model in link_models:
        for link, (model_transit_s, model_loss_run) in _block_tolerances(model, blocks).items():
            transit_s, loss_run = worst.get(link, (0.0, 1))
            worst[link] = max(transit_s, model_transit_s), max(loss_run, model_loss_run)
    pairs = [
        [i, j, round(transit_s, 6), loss_run]
        for (i, j), (transit_s, loss_run) in worst.items()
        if transit_s or loss_run > 1
    ]
    return {"blocks": blocks, "pairs": pairs}


def _block_tolerances(
    model: NetworkModel, blocks: list[list[str]]
) -> dict[tuple[int, int], tuple[float, int]]:
    """Return how much delay and loss to tolerate between each two of these groups of nodes (``blocks``).

    The result maps (source index, destination index) to (longest transit time, consecutive losses that
    indicate a cut). It has only the links that ``model`` degrades.

    The model has its own, coarser groups, each of which contains one or more whole ``blocks``. So compute the
    tolerances between the model's groups, and copy them to the blocks inside.
    """
    model_blocks, conditions = model.on_links(LinkCondition)
    model_block_of = {node: i for i, members in enumerate(model_blocks) for node in members}
    by_model_link = {
        link: (_longest_transit_s(condition.at_worst()), _loss_run(condition.at_worst()))
        for link, condition in conditions.items()
    }
    containing_block = [model_block_of[block[0]] for block in blocks]
    by_link = {}
    for i, j in product(range(len(blocks)), repeat=2):
        if i == j and len(blocks[i]) <= 1:
            continue  # a single node has no link to itself
        if tolerances := by_model_link.get((containing_block[i], containing_block[j])):
            by_link[i, j] = tolerances
    return by_link


def _longest_transit_s(link: LinkCondition) -> float:
    """Return the longest transit time of a packet on a link, in seconds."""
    return link.delay_s + link.jitter_s + (QUEUE_S if link.rate_bit_s else 0.0)


def _loss_run(link: LinkCondition) -> int:
    """Return how many packets in a row must be lost on a link before it counts as cut.

    A lossy link sometimes drops several packets in a row by chance. The result is the shortest such run whose
    probability is at most ``FALSE_ALARM``. For example, at 50% loss it is 20 packets. Corrupt packets count
    as lost.
    """
    loss_probability = 1 - (1 - link.loss) * (1 - link.corrupt)
    if loss_probability <= 0:
        run_length = 1
    elif loss_probability >= 1:
        run_length = MAX_LOSS_RUN
    else:
        run_length = math.ceil(math.log(FALSE_ALARM) / math.log(loss_probability))
    # A saturated bandwidth limit also drops packets in a row.
    min_run_length = QUEUE_LOSS_RUN if link.rate_bit_s else 1
    return min(max(run_length, min_run_length), MAX_LOSS_RUN)
