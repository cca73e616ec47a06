"""Comparison of a node pair's packet statistics with two link conditions. Pure.

``expected`` is the modeled condition. The ``alternative`` is the condition without the fault or, after the
heal, with it. A measurement is evidence if it is consistent with ``expected`` and rules out the alternative.

Probabilities are tested with exact binomial intervals, delays by medians against a baseline of the same pair,
and bandwidth by the throughput of a packet train.

- Loss, duplication, corruption and reordering: the configured probability must lie in the confidence interval
  (99% jointly over all measurements of a phase, allowing for 0.2% background loss). The alternative must lie
  outside the interval pooled over all pairs, or there are too few packets to decide. A count that the
  background could explain must also exceed that of the same pairs without the fault (p < 0.001).
- Latency: the change in the median must match within the larger of 2 ms and 10%, plus the measurement's
  scheduling delay. For jitter, the change in spread must match within 2 ms or 25%. A result closer to no
  change than to the configured one is not evidence. A rate-limited link may add queueing delay.
- Bandwidth: throughput may exceed the limit by at most 10%. Less than 90% of the limit is not evidence,
  because the nodes' own traffic may have used the rest. Limits above 200 Mbit/s may get no train. If the
  trains cannot reach a limit, the fault's other properties decide, as one traffic class applies them all.
- Heal: only a measurement that would verify the fault disproves its heal. A deviation of up to a quarter of
  the fault's effect is noise, and any other leaves the heal unverified.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from math import sqrt
from typing import Any

from faults.model import LinkCondition
from faults.quantities import format_bit_rate, format_percent
from runner.verification.binomial import confidence_interval

CONFIDENCE = 0.99
"""The joint confidence level for all probabilities in one measurement."""
MIN_PACKETS = 20
"""The minimum number of packets for a conclusive measurement."""
NOISE_FRACTION = 0.002
"""The fraction of packets that any network may lose or reorder."""
CONTROL_CONFIDENCE = 0.998
"""The two-sided confidence level for exceeding the count of the measurements without the fault."""
BURST_S, BURST_VISIBILITY = 0.005, 1 / 3
"""The monitor sends in bursts. Under a delay shorter than this, only some reordered packets overtake one."""
DELAY_S, DELAY_SHARE = 0.002, 0.10
JITTER_SHARE = 0.25
RATE_SHARE = 0.10
RATE_FREE = 1.2
"""The factor by which throughput must exceed a bandwidth limit to show that it is absent."""
MAX_TESTED_BIT_S = 200e6
"""The highest bandwidth limit that test traffic always tries to exceed."""
RESIDUE = 0.25
"""The fraction of a fault's effect up to which a deviation after the heal is the network's own noise."""
QUEUE_S = 0.5
"""The maximum queueing delay on a bandwidth-limited link."""
HEADER_FRACTION = 0.1
"""The fraction of corrupted packets that count as lost because their header is damaged."""
PROBABILITIES = ("loss", "duplicate", "reorder", "corrupt")
_COUNTED = ("loss", "duplicate", "corrupt")
"""The parameters whose measurement does not depend on timing."""
LABELS = {
    "delay_s": "delay",
    "jitter_s": "jitter",
    "rate_bit_s": "rate",
    "duplicate": "duplicates",
    "reorder": "reordering",
    "corrupt": "corruption",
}


@dataclass(frozen=True)
class PacketStats:
    """The packet statistics of one pair (see ``measure`` in the protocol).

    ``late_s`` is the measurement's scheduling delay, and ``gap_s`` the mean interval between packets.
    """

    sent: int
    received: int
    duplicated: int = 0
    reordered: int = 0
    corrupted: int = 0
    median: float | None = None
    p90: float | None = None
    rate: float | None = None
    offered: float | None = None
    unreliable_reason: str = ""
    late_s: float = 0.0
    gap_s: float = 0.0
    counts_valid: bool = False
    """Whether ``unreliable_reason`` concerns only the timing: a packet read late was still counted."""

    @classmethod
    def read(cls, data: Mapping[str, Any], late_s: float, over_s: float) -> PacketStats:
        """Parse journal data. ``over_s`` is the period over which the packets were sent."""
        delay = data.get("delay_s") or {}
        sent = int(data.get("sent") or 0)
        return cls(
            sent=sent,
            received=int(data.get("received") or 0),
            duplicated=int(data.get("duplicated") or 0),
            reordered=int(data.get("reordered") or 0),
            corrupted=int(data.get("corrupted") or 0),
            median=delay.get("median"),
            p90=delay.get("p90"),
            rate=data.get("rate_bit_s"),
            offered=data.get("offered_bit_s"),
            unreliable_reason=str(data.get("doubt") or ""),
            late_s=late_s,
            gap_s=over_s / sent if sent else 0.0,
            counts_valid=data.get("counts_valid") is True,
        )


@dataclass(frozen=True)
class MeasuredPair:
    """One pair in one measurement. ``base`` is another measurement of it, under ``base_condition``."""

    pair: tuple[str, str]
    stats: PacketStats
    expected: LinkCondition
    alternative: LinkCondition
    """The link condition that the measurement must rule out."""
    base: PacketStats | None = None
    base_condition: LinkCondition = LinkCondition()
    is_after_heal: bool = False
    port: str | int | None = None
    controls: tuple[PacketStats, ...] = ()
    """The pair's measurements under the ``alternative``, before and after the fault."""

    @property
    def parameters(self) -> list[str]:
        """The link parameters in which the expected condition and the alternative to rule out differ."""
        parameters = {**self.expected.describe(), **self.alternative.describe()}
        return [
            parameter
            for parameter in parameters
            if getattr(self.expected, parameter) != getattr(self.alternative, parameter)
        ]


@dataclass(frozen=True)
class Match:
    """The result for one link parameter. If ``agrees`` is None, ``why`` gives the reason."""

    agrees: bool | None
    seen: str
    why: str = ""
    is_out_of_reach: bool = False
    """Whether the test traffic stayed too slow to meet a bandwidth limit, or to show its absence."""
    residue: float = 1.0
    """For a mismatch: where the measurement lies between the expected value (0) and the alternative (1)."""


def condition(state: Mapping[str, Any], a: str, b: str) -> LinkCondition:
    """Return the link condition from ``a`` to ``b`` in a state, ignoring partitions."""
    links = state.get("links") or {}
    # The nodes are grouped into blocks, and ``shaped`` gives the condition from one block to another.
    block_of = {node: i for i, members in enumerate(links.get("blocks", ())) for node in members}
    for source_block, target_block, parameters in links.get("shaped", ()):
        if block_of.get(a) == source_block and block_of.get(b) == target_block and a != b:
            return LinkCondition.read(parameters)
    return LinkCondition()


def slack(state: Mapping[str, Any], a: str, b: str) -> float:
    """Return the maximum transit time from ``a`` to ``b`` in a state, in seconds."""
    return max_transit_s(condition(state, a, b).describe())


def max_transit_s(parts: Mapping[str, Any]) -> float:
    """Return a link's maximum transit time in seconds, including any queueing delay."""
    if "at_ports" in parts:
        parts = LinkCondition.read(parts).at_worst().describe()
    queue = QUEUE_S if parts.get("rate_bit_s") else 0.0
    return float(parts.get("delay_s", 0.0) + parts.get("jitter_s", 0.0) + queue)


def compare_parameter(part: str, case: MeasuredPair, level: float = CONFIDENCE) -> Match:
    """Compare one pair's measurement with the expected value of one link parameter.

    A probability is only checked for consistency. ``ambiguity_reason`` pools all pairs to rule out the
    alternative. ``part`` names the parameter, and ``level`` is the confidence level.
    """
    stats = case.stats
    # If only the timing of a measurement is unreliable, packet counts still apply.
    if stats.unreliable_reason and not (stats.counts_valid and part in _COUNTED):
        return Match(None, seen=stats.unreliable_reason, why=stats.unreliable_reason)
    if stats.sent < MIN_PACKETS:
        return Match(
            None, f"{stats.sent} packets sent", f"{stats.sent} packets are too few for a measurement"
        )
    if part == "rate_bit_s":
        return _compare_throughput(case)
    match = _compare_stream(part, case, level)
    if match.agrees is not False or not case.is_after_heal:
        return match
    if match.residue <= RESIDUE:
        return Match(True, match.seen)
    still_faulted = replace(case, expected=case.alternative, alternative=case.expected)
    if _compare_stream(part, still_faulted, level).agrees:
        return match
    return Match(None, match.seen, f"{match.seen} after the heal, which fits neither the fault nor its end")


def _compare_stream(parameter: str, case: MeasuredPair, level: float) -> Match:
    if parameter in PROBABILITIES:
        return _compare_probability(parameter, case, level)
    return _compare_delay_or_jitter(parameter, case)


def _residue(measured: float, expected: float, alternative: float) -> float:
    return (measured - expected) / (alternative - expected) if alternative != expected else 1.0


def ambiguity_reason(part: str, cases: Sequence[MeasuredPair], level: float = CONFIDENCE) -> str:
    """Return why the pooled packets do not rule out the alternative; empty if they do.

    All pairs must have the same expected value and the same alternative for the link parameter ``part``.
    """
    counts = [_affected_and_total(part, case) for case in cases]
    affected_counts, packet_counts = zip(*counts, strict=True)
    count, total = sum(affected_counts), sum(packet_counts)
    low, high = confidence_interval(count, total, level)
    # The alternative is ruled out if its expected range lies outside the confidence interval.
    alternative_min, alternative_max = _expected_fraction_range(part, cases[0].alternative, cases[0])
    if low > alternative_max + NOISE_FRACTION or high < alternative_min:
        return ""
    if _exceeds_controls(part, cases, count, total):
        return ""
    expected = format_percent(getattr(cases[0].expected, part))
    other = format_percent(getattr(cases[0].alternative, part))
    return f"{total} packets are too few to distinguish {LABELS.get(part, part)} of {expected} from {other}"


def _exceeds_controls(parameter: str, cases: Sequence[MeasuredPair], count: int, total: int) -> bool:
    """Return whether chance cannot explain ``count`` affected packets of ``total``, given the controls."""
    controls = [
        _affected_and_total(parameter, replace(case, stats=control))
        for case in cases
        for control in case.controls
        if control.counts_valid or not control.unreliable_reason
        # A sparser stream would show less of the network's own reordering.
        if parameter != "reorder" or control.gap_s <= 1.5 * case.stats.gap_s
    ]
    control_count, control_total = sum(one[0] for one in controls), sum(one[1] for one in controls)
    # Without an effect, the affected packets would be shared out like all packets.
    lowest_share, _ = confidence_interval(count, count + control_count, CONTROL_CONFIDENCE)
    return lowest_share > total / (total + control_total)


def format_parameter(part: str, condition: LinkCondition) -> str:
    """Format one parameter of a link condition."""
    value = getattr(condition, part)
    if part in PROBABILITIES:
        return format_percent(value)
    if part == "rate_bit_s":
        return format_bit_rate(value) if value else "unbounded"
    return _ms(value)


def _ms(seconds: float) -> str:
    return f"{seconds * 1000:.4g} ms"


# -- probabilities


def _affected_and_total(parameter: str, case: MeasuredPair) -> tuple[int, int]:
    """Return the number of packets that show an impairment, and the total that it is a fraction of."""
    stats = case.stats
    if parameter == "loss":
        return stats.sent - stats.received, stats.sent
    if parameter == "duplicate":
        return stats.duplicated, stats.sent
    return (stats.reordered if parameter == "reorder" else stats.corrupted), stats.received


def _expected_fraction_range(parameter: str, link: LinkCondition, case: MeasuredPair) -> tuple[float, float]:
    """Return the lowest and highest fraction of packets that ``parameter`` should affect under ``link``.

    ``parameter`` is "loss", "duplicate", "corrupt" or "reorder". The result is a range, because the link's
    other impairments can hide or add to its effect. ``case`` supplies the baseline loss and the interval
    between packets (``gap_s``).
    """
    if parameter == "loss":
        # A corrupted header also loses the packet, and a duplicate can make up for a lost one.
        max_loss = 1 - (1 - link.loss) * (1 - HEADER_FRACTION * link.corrupt)
        baseline = case.base
        if baseline is not None and baseline.sent >= MIN_PACKETS and not case.base_condition.loss:
            # Add the network's baseline packet loss.
            max_loss = 1 - (1 - max_loss) * (baseline.received / baseline.sent)
        return link.loss * (1 - link.duplicate), max_loss
    if parameter == "duplicate":
        # A duplicate is seen only if both copies arrive.
        return link.duplicate * (1 - link.loss) ** 2, link.duplicate
    if parameter == "corrupt":
        return link.corrupt * (1 - HEADER_FRACTION), link.corrupt
    return _expected_reordering(link, packet_interval_s=case.stats.gap_s)


def _expected_reordering(link: LinkCondition, packet_interval_s: float) -> tuple[float, float]:
    """Return the lowest and highest fraction of packets that should arrive out of order under ``link``."""
    # Jitter above half the packet interval can reorder any fraction.
    jitter_reorders = link.jitter_s > packet_interval_s / 2
    if not link.reorder:
        return 0.0, (1.0 if jitter_reorders else 0.0)
    packets_in_flight = int(link.delay_s / packet_interval_s) if packet_interval_s else 1
    # A reordered packet skips the delay, which shows only if it overtakes a delayed packet. There is none
    # if each earlier packet that would be in flight was itself reordered or lost.
    reordered_or_lost = link.reorder + link.loss * (1 - link.reorder)
    invisible_fraction = reordered_or_lost ** max(1, packets_in_flight)
    visibility = (1 - invisible_fraction) * (BURST_VISIBILITY if link.delay_s < BURST_S else 1)
    either_copy = link.reorder * (1 + _arriving_twice(link) * (1 - link.reorder))
    return link.reorder * visibility, (1.0 if jitter_reorders else either_copy)


def _arriving_twice(link: LinkCondition) -> float:
    """Return the share of the delivered packets that have two copies, each with its own delay."""
    twice, lost = link.duplicate * (1 - link.loss), (1 - link.duplicate) * link.loss
    return twice / (1 - lost) if twice else 0.0


def _compare_probability(parameter: str, case: MeasuredPair, level: float) -> Match:
    """Check whether the confidence interval of a measured probability overlaps its expected range.

    ``parameter`` names the impairment, such as "loss", and ``level`` is the confidence level. The expected
    range is widened by ``NOISE_FRACTION`` at both ends, but at most down to half of its lower end.
    """
    count, total = _affected_and_total(parameter, case)
    if total < MIN_PACKETS:
        return Match(
            None, f"{total} packets arrived", f"only {total} packets arrived, too few for a measurement"
        )
    # Reordered packets skip the delay, so it must span several packet intervals (``gap_s``) to show them.
    conditions = case.expected, case.alternative
    if parameter == "reorder" and max(link.delay_s for link in conditions) < 2 * case.stats.gap_s:
        return Match(None, f"{count} of {total}", "the delay is too short for packets to be reordered")
    low, high = confidence_interval(count, total, level)
    expected_min, expected_max = _expected_fraction_range(parameter, case.expected, case)
    text = (
        f"{100 * count / total:.3g}% of {total} packets "
        f"(confidence interval {100 * low:.3g}% to {100 * high:.3g}%)"
    )
    if low <= expected_max + NOISE_FRACTION and high >= max(expected_min - NOISE_FRACTION, expected_min / 2):
        return Match(True, text)
    _, alternative_max = _expected_fraction_range(parameter, case.alternative, case)
    return Match(False, text, residue=_residue(count / total, expected_max, alternative_max))


# -- delay and jitter


def quantile(c: LinkCondition, q: float) -> float:
    """Return the delay, in seconds, below which the fraction ``q`` of packets stay under the condition ``c``.

    Reordered packets skip the delay, so they are the fastest fraction. The delays of the others are spread
    evenly from ``delay - jitter`` to ``delay + jitter``. Only a packet's faster copy is measured.
    """
    # Find the quantile x of a single copy: q = (1 - twice) x + twice (1 - (1 - x)²).
    twice = _arriving_twice(c)
    q = 2 * q / (1 + twice + sqrt((1 + twice) ** 2 - 4 * twice * q))
    if q < c.reorder:
        return 0.0
    shortest_delay_s, delay_range_s = c.delay_s - c.jitter_s, 2 * c.jitter_s
    delayed_fraction = 1 - c.reorder
    return shortest_delay_s + delay_range_s * (q - c.reorder) / delayed_fraction


def _compare_delay_or_jitter(parameter: str, case: MeasuredPair) -> Match:
    """Check whether a link's delay or jitter rose over the baseline by the expected amount.

    ``parameter`` is "delay_s" or "jitter_s". An increase outside the tolerance is a mismatch. An increase
    within it must also be closer to the expected value than to the alternative, which is the condition to
    rule out, such as "no fault". Otherwise the result is inconclusive.
    """
    stats, baseline = case.stats, case.base
    if stats.median is None or stats.p90 is None:
        return Match(None, "nothing arrived", "no packet arrived, so the delay could not be measured")
    if baseline is None or baseline.median is None or baseline.p90 is None:
        return Match(None, _ms(stats.median), "no measurement without the fault to compare with")
    if parameter == "delay_s":
        measured = stats.median - baseline.median
        expected, alternative, tolerance_s = _predicted_delay_increase(case)
    else:
        # Jitter is measured as the spread between the median and the 90th percentile.
        measured = stats.p90 - stats.median - (baseline.p90 - baseline.median)
        expected, alternative, tolerance_s = _predicted_spread_increase(case)
    tolerance_s += stats.late_s  # the scheduling delay of the measurement itself
    # A bandwidth limit adds queueing delay, which does not disprove the fault.
    max_queueing_s = float("inf") if case.expected.rate_bit_s else 0.0
    if parameter == "delay_s":
        text = f"{_ms(measured)} more than without the fault, ±{_ms(tolerance_s)}"
    else:
        text = f"{_ms(measured)} more spread between p50 and p90, ±{_ms(tolerance_s)}"
    if not expected - tolerance_s <= measured <= expected + tolerance_s + max_queueing_s:
        return Match(False, text, residue=_residue(measured, expected, alternative))
    if abs(measured - expected) >= abs(measured - alternative):
        return Match(
            None,
            text,
            f"{LABELS[parameter]} of {_ms(expected)} cannot be distinguished from {_ms(alternative)}",
        )
    return Match(True, text)


def _predicted_delay_increase(case: MeasuredPair) -> tuple[float, float, float]:
    """Predict by how many seconds the median delay exceeds that of the baseline.

    Return the increase under the expected condition, the increase under the alternative, and the tolerance.
    """
    expected = quantile(case.expected, 0.5) - quantile(case.base_condition, 0.5)
    alternative = quantile(case.alternative, 0.5) - quantile(case.base_condition, 0.5)
    # Under jitter, the median has a standard error of jitter / sqrt(packets). Allow three of those.
    sampling_error_s = 3 * case.expected.jitter_s / case.stats.sent**0.5
    # The tolerance is a fraction of the expected increase, but at least ``DELAY_S``.
    tolerance_s = max(DELAY_S, DELAY_SHARE * abs(expected)) + sampling_error_s
    return expected, alternative, tolerance_s


def _predicted_spread_increase(case: MeasuredPair) -> tuple[float, float, float]:
    """Predict by how many seconds the spread between p50 and p90 of the delay exceeds that of the baseline.

    Return the increase under the expected condition, the increase under the alternative, and the tolerance.
    """
    expected = _spread(case.expected) - _spread(case.base_condition)
    alternative = _spread(case.alternative) - _spread(case.base_condition)
    # The tolerance is a fraction of the expected increase, but at least ``DELAY_S``.
    tolerance_s = max(DELAY_S, JITTER_SHARE * abs(expected))
    return expected, alternative, tolerance_s


def _spread(link: LinkCondition) -> float:
    """Return the expected difference between the p90 and the median delay, in seconds."""
    return quantile(link, 0.9) - quantile(link, 0.5)


# -- rate


def _compare_throughput(case: MeasuredPair) -> Match:
    """Check that the throughput matches the bandwidth limit or, without one, exceeds the former limit.

    The result is inconclusive if the link or the test traffic was too slow to show the limit.
    ``RATE_SHARE`` is the relative tolerance.
    """
    stats = case.stats
    limit, former_limit = case.expected.rate_bit_s, case.alternative.rate_bit_s
    lowest = min(rate for rate in (limit, former_limit) if rate)
    if stats.rate is None:
        if lowest > MAX_TESTED_BIT_S and stats.offered is None:
            reason = f"a limit of {format_bit_rate(lowest)} is too high to be measured here"
            return Match(None, reason, reason, is_out_of_reach=True)
        reason = "throughput was not measured"
        return Match(None, reason, reason, is_out_of_reach=stats.offered is not None)
    text = f"{_bits(stats.rate)} throughput"
    if lowest != limit:  # as after a heal
        return _compare_with_former_limit(case, stats.rate, lowest, text)
    if stats.rate > (1 + RATE_SHARE) * lowest:
        return Match(False, text)
    if reason := _limit_unproven_reason(case, stats.rate, lowest, text):
        return Match(None, text, reason, is_out_of_reach=True)
    return Match(True, text)


def _compare_with_former_limit(case: MeasuredPair, rate: float, former_limit: float, rate_text: str) -> Match:
    """Disprove the removal of a limit only by a measurement that would have verified that limit."""
    limit = case.expected.rate_bit_s
    meets_present_limit = limit and not _limit_unproven_reason(case, rate, limit, rate_text)
    if rate > RATE_FREE * former_limit or meets_present_limit:
        return Match(True, rate_text)
    if rate > (1 + RATE_SHARE) * former_limit:
        reason = f"{rate_text}, too close to the former limit of {_bits(former_limit)} to verify its removal"
    else:
        reason = _limit_unproven_reason(
            replace(case, expected=case.alternative), rate, former_limit, rate_text
        )
    if reason:
        return Match(None, rate_text, reason, is_out_of_reach=True)
    return Match(False, f"only {rate_text}")


def _limit_unproven_reason(case: MeasuredPair, rate: float, limit: float, rate_text: str) -> str:
    """Return why a measured ``rate`` within the bandwidth ``limit`` does not prove that limit, or "".

    It is evidence only if the test offered clearly more, the limit was nearly reached, and the link is faster
    without the limit. Both values are in bit/s, and ``rate_text`` describes the rate in a message.
    """
    # The fraction of packets that are neither lost nor dropped for a corrupted header.
    delivery_ratio = (1 - case.expected.loss) * (1 - HEADER_FRACTION * case.expected.corrupt)
    offered, baseline = case.stats.offered, case.base
    if offered is not None and offered * delivery_ratio < RATE_FREE * limit:
        return f"the test could send only {_bits(offered)}, too little to exceed the bandwidth limit"
    if rate < (1 - RATE_SHARE) * limit * delivery_ratio:
        return f"only {rate_text}: the nodes' own traffic used the rest, or the link is slower than the limit"
    if baseline is not None and baseline.rate is not None and baseline.rate < (1 + RATE_SHARE) * limit:
        return f"throughput was only {_bits(baseline.rate)} without the limit, so the limit has no effect"
    return ""


def _bits(rate: float) -> str:
    """Format a measured rate with three significant digits."""
    return format_bit_rate(float(f"{rate:.3g}"))
