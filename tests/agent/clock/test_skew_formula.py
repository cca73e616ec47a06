"""The compiled clock skew formula matches the network model."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from faults.agent.clock.skew_formula import compile_skew, offset_at, skewed_time
from faults.model import ClockCondition

AHEAD_NS = 1_795_000_000 * 10**9
NS = 10**9
seconds = st.integers(0, 3_600_000).map(lambda ms: ms / 1000)
offsets = st.integers(-86_400_000, 86_400_000).map(lambda ms: ms / 1000)
drifts = st.lists(st.tuples(seconds, st.integers(-1000, 1000).map(float)), max_size=3).map(tuple)
strobes = st.lists(
    st.tuples(seconds, offsets.filter(bool), st.integers(1, 60_000).map(lambda ms: ms / 1000)), max_size=1
).map(tuple)


def described(c: ClockCondition) -> dict:
    return {
        "offset_s": c.offset_s,
        "drifts": [list(d) for d in c.drifts],
        "strobes": [list(s) for s in c.strobes],
        "frozen_since": c.frozen_since,
    }


@given(offset=offsets, drift=drifts, strobe=strobes, frozen=st.none() | seconds, later=seconds)
def test_compiled_clock_skew_gives_the_same_offset_as_the_clock_condition(
    offset, drift, strobe, frozen, later
) -> None:
    condition = ClockCondition(offset, drift, strobe, frozen)
    line = compile_skew(described(condition), AHEAD_NS)
    start = max([frozen or 0, *(s for s, _ in drift), *(s for s, _, _ in strobe)])
    t = start + later
    for since, _, half in strobe:  # beside the jumps, where rounding decides
        if min((t - since) % half, half - (t - since) % half) < 1e-4:
            return
        if frozen is not None and min((frozen - since) % half, half - (frozen - since) % half) < 1e-4:
            return
    expected = condition.error_at(t)
    assert offset_at(described(condition), t) == expected
    wall = round(t * NS) + AHEAD_NS
    error_ns = skewed_time(line, wall) - wall if line else 0
    # 2^-33 of an hour and a few roundings of floats that count days in nanoseconds
    assert abs(error_ns - expected * NS) < 2_000 + 2e-10 * later * NS * (1 + len(drift))


def test_zero_skew_compiles_to_none() -> None:
    assert compile_skew({}, AHEAD_NS) is None
    assert compile_skew(described(ClockCondition()), AHEAD_NS) is None
    assert compile_skew(described(ClockCondition(drifts=((0.0, 100.0), (0.0, -100.0)))), AHEAD_NS) is None


def test_frozen_clock_does_not_advance() -> None:
    line = compile_skew(described(ClockCondition(offset_s=5, frozen_since=100.0)), AHEAD_NS)
    assert line
    for t in (100, 101, 5000):
        assert skewed_time(line, t * NS + AHEAD_NS) == 105 * NS + AHEAD_NS


def test_clock_skew_with_two_simultaneous_patterns_of_periodic_jumps_is_rejected() -> None:
    with pytest.raises(ValueError, match="one strobe at a time"):
        compile_skew({"strobes": [[0, 1, 1], [0, 2, 3]]}, AHEAD_NS)
