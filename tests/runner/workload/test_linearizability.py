"""The linearizability check, on written-out histories and against Porcupine."""

import random
from collections import Counter

import pytest

from runner.workload.linearizability import anomalies, needless_rejection
from runner.workload.operations import Operation
from tests.builders.register_histories import correct_history, porcupine, random_history, with_definite_writes
from tests.ci.marks import full
from tests.networks.conftest import needs

pytestmark = pytest.mark.long


def history(text):
    """Parse ``0-1 write a; 2-3 cas a b unknown; 4-5 read b``. A read of ``-`` found the register empty."""
    operations = []
    for span, kind, *operands in map(str.split, text.split(";")):
        expected = operands.pop(0) if kind == "cas" else None
        value = None if operands[0] == "-" else operands[0]
        operations.append(Operation(*map(int, span.split("-")), kind, "k", value, expected, *operands[1:]))
    return operations


@pytest.mark.parametrize(
    "text",
    [
        "0-1 read -; 2-3 write a; 4-5 read a",
        "0-1 write a; 2-9 write b; 3-4 read a; 5-6 read b",
        "0-1 write a; 2-3 write b; 3-4 read a",  # touching intervals are concurrent
        "0-1 write a unknown; 2-3 write b; 4-5 read b; 8-9 read a",  # applied after its time-out
        "0-1 write a; 2-3 write b unknown; 8-9 read a",  # never applied
        "0-1 write a; 2-3 cas a b unknown; 2-3 cas a c; 4-5 read c",
        "0-1 write a unknown; 2-3 cas a b unknown; 4-5 cas b c",
        "0-1 write a; 2-3 cas a b conflict; 4-5 read a; 6-7 read x unknown",
    ],
)
def test_linearizable_history_has_no_anomalies(text):
    assert anomalies(history(text)) == []


@pytest.mark.parametrize(
    ("text", "kind", "shown"),
    [
        ("0-1 write a; 2-3 read a; 4-5 write b; 6-7 read a; 8-9 read a", "order", [0, 2, 3]),
        ("0-1 write a; 2-3 read -", "order", [0, 1]),
        ("0-1 read a; 2-3 write a", "order", [0, 1]),
        ("0-1 write a; 2-9 write b; 3-4 read b; 5-6 read a", "order", [0, 1, 2, 3]),
        ("0-1 write a; 2-3 cas a b; 4-5 cas b c; 6-7 read b", "order", [1, 2, 3]),
        ("0-1 write a; 2-3 write b; 4-5 cas a c", "order", [0, 1, 2]),
        ("0-9 cas a b; 1-9 cas b a", "order", [0, 1]),
        ("0-1 write a; 2-5 cas a b; 3-5 cas a c", "lost_update", [0, 1, 2]),
        ("0-1 write a; 2-5 cas a b unknown; 3-5 cas a c; 4-6 read b", "lost_update", [0, 1, 2, 3]),
        ("0-1 write a; 2-3 cas a b conflict; 4-5 read b", "rejected", [1, 2]),
        ("0-1 write a; 2-3 read x", "unwritten", [1]),
    ],
)
def test_anomaly_lists_only_the_operations_that_demonstrate_it(text, kind, shown):
    operations = history(text)
    assert anomalies(operations) == [(kind, tuple(operations[index] for index in shown))]


def on_their_own(operations):
    """Make an anomaly a history: a compare-and-set whose source is left out becomes a write."""
    written = {one.value for one in operations if one.kind != "read"}
    has_rival = Counter(one.expected for one in operations)
    return [
        one._replace(kind="write", expected=None)
        if one.kind == "cas" and one.expected not in written and has_rival[one.expected] == 1
        else one
        for one in operations
    ]


@needs("porcupine")
@pytest.mark.parametrize("seeds", [range(1000), full(range(1000, 11_000))], ids=["sample", "many"])
def test_linearizability_checker_agrees_with_porcupine_on_random_histories(seeds):
    histories = list(map(random_history, seeds))
    found = list(map(anomalies, histories))
    reference = [result for result, _ in porcupine(histories)]
    differing = [
        s for s, own, other in zip(seeds, found, reference, strict=True) if bool(own) != (other != "Ok")
    ]
    assert differing == []
    assert [result for result, _ in porcupine(map(with_definite_writes, histories))] == reference
    assert set(reference) == {"Ok", "Illegal"}
    assert 0.25 < reference.count("Ok") / len(seeds) < 0.75
    shown = [on_their_own(one.operations) for own in found for one in own if one.kind != "unwritten"]
    assert {result for result, _ in porcupine(shown)} == {"Illegal"}


@pytest.mark.parametrize(("read", "is_found"), [("4-5", True), ("3-5", False)])
def test_failed_compare_and_swap_is_an_anomaly_only_if_its_expected_value_was_seen_before_and_after(
    read, is_found
):
    assert bool(needless_rejection(history(f"0-1 write a; 2-3 cas a b conflict; {read} read a"))) == is_found


def test_correct_register_has_no_unjustified_cas_rejection():
    histories = (correct_history(random.Random(seed), 60, overlap=seed % 4) for seed in range(300))
    assert not any(map(needless_rejection, histories))
