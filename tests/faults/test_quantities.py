"""Parsing, formatting and error messages of percentages, sizes and rates."""

import re

import pytest
from hypothesis import given
from hypothesis import strategies as st
from pydantic import TypeAdapter
from pydantic_core import PydanticCustomError

from faults import quantities as q
from faults.fields import Range

numbers = st.integers(1, 9999)


@given(numbers, st.sampled_from(sorted(q.UNITS)))
def test_quantities_round_trip(value, unit):
    text = f"{value}{unit}"
    assert str(q.read_quantity(text)) == text
    assert q.read_quantity(text).base == pytest.approx(value * q.UNITS[unit])


@pytest.mark.parametrize(
    ("read", "text", "base"),
    [
        (q.parse_probability, "0.1%", 0.001),
        (q.parse_probability, "99.9%", 0.999),
        (q.parse_duplication, "100%", 1.0),
        (q.parse_bit_rate, "10mbit", 10_000_000),
        (q.parse_bit_rate, "1.5gbit", 1_500_000_000),
        (q.parse_bit_rate, "64kbit", 64_000),
    ],
)
def test_quantities_convert_to_fractions_bytes_and_bits(read, text, base):
    assert read(text).base == base
    assert read(read(text)) == read(text)


@pytest.mark.parametrize(
    ("read", "text", "low", "high"),
    [
        (q.parse_cpu, "20%", 0.2, 0.2),
        (q.parse_cpu, "150%", 1.5, 1.5),
        (q.parse_cpu, "10%..30%", 0.1, 0.3),
        (q.parse_memory, "512MiB", 2**29, 2**29),
        (q.parse_memory, "256MiB..1GiB", 2**28, 2**30),
        (q.parse_byte_rate, "1MiB/s", 2**20, 2**20),
        (q.parse_byte_rate, "64KiB/s..1MiB/s", 2**16, 2**20),
    ],
)
def test_resource_limits_parse_as_ranges(read, text, low, high):
    assert read(text) == Range(low, high)


@pytest.mark.parametrize(
    ("read", "value", "message"),
    [
        (q.parse_probability, 5, "5 is not a percentage of packets: write 5% or 0.1%"),
        (q.parse_probability, "5", "'5' is not a percentage"),
        (q.parse_probability, "-5%", "'-5%' is not a percentage"),
        (q.parse_probability, "5 percent", r"did you mean 5%\?"),
        (q.parse_probability, "100%", "use the fault 'cut'"),
        (q.parse_probability, "1%..5%", "do not accept ranges"),
        (q.parse_probability, True, "true is not a percentage"),
        (q.parse_duplication, "100.1%", "the maximum is 100%"),
        (q.parse_bit_rate, 10, "write bits per second"),
        (q.parse_bit_rate, "10Mbit", r"did you mean 10mbit\?"),
        (q.parse_bit_rate, "10 mbps", r"did you mean 10mbit\?"),
        (q.parse_bit_rate, "1MiB/s", "write bits per second"),
        (q.parse_bit_rate, "0mbit", "use the fault 'cut'"),
        (q.parse_cpu, "20", "a CPU limit: write 20%"),
        (q.parse_cpu, 0.2, "a CPU limit"),
        (q.parse_cpu, "0%", "minimum is 1% of a core"),
        (q.parse_cpu, "0.5%..3%", "minimum is 1% of a core"),
        (q.parse_cpu, "30%..10%", "lower end first"),
        (q.parse_cpu, "10%..20%..30%", "a CPU limit"),
        (q.parse_memory, "512MB", r"did you mean 512MiB\?"),
        (q.parse_memory, "512M", r"did you mean 512MiB\?"),
        (q.parse_memory, 536870912, "a size: write 512MiB"),
        (q.parse_memory, "1KiB", "minimum is 1MiB"),
        (q.parse_byte_rate, "1MB/s", r"did you mean 1MiB/s\?"),
        (q.parse_byte_rate, "1MiB", "a disk limit"),
        (q.parse_byte_rate, "fill", "write full"),
        (q.parse_byte_rate, "0MiB/s", "use 'full'"),
        (q.parse_byte_rate, None, "nothing is not"),
        (q.parse_byte_rate, [1], "a list is not"),
    ],
)
def test_invalid_quantity_is_rejected(read, value, message):
    with pytest.raises(PydanticCustomError, match=message):
        read(value)


@pytest.mark.parametrize(
    ("field", "good", "bad"),
    [
        (q.ProbabilityField, ["5%", "0.01%"], ["5", "%", "5 %", "1%..2%"]),
        (q.BitRateField, ["10mbit", "1.5gbit"], ["10Mbit", "10mbit/s", "10"]),
        (q.CpuField, ["20%", "10%..30%"], ["20", "10%..", "10..30%"]),
        (q.MemoryField, ["512MiB", "1GiB..2GiB"], ["512MB", "512"]),
        (q.ByteRateField, ["1MiB/s", "1KiB/s..1MiB/s"], ["1MiB", "1MB/s"]),
    ],
)
def test_schema_pattern_accepts_valid_quantities_and_rejects_invalid_ones(field, good, bad):
    pattern = TypeAdapter(field).json_schema()["pattern"]
    assert all(re.search(pattern, text) for text in good)
    assert not any(re.search(pattern, text) for text in bad)


def test_percentages_sizes_and_bit_rates_are_formatted_with_units():
    assert [q.format_percent(x) for x in (0.2, 0.001, 1.5)] == ["20%", "0.1%", "150%"]
    assert [q.format_bytes(x) for x in (2**29, 2**30, 1536 * 2**20, 2**10, 5_000_000)] == [
        "512MiB", "1GiB", "1536MiB", "1KiB", "4.76837MiB",
    ]  # fmt: skip
    assert [q.format_bit_rate(x) for x in (64_000, 10_000_000, 1_500_000_000)] == [
        "64kbit",
        "10mbit",
        "1.5gbit",
    ]
