"""Which nodes owe a read after the last fault, and whose reads count."""

import pytest

from runner.judge.judge import judge
from tests.builders.journals import expect, scenario
from tests.runner.judge.test_membership import change
from tests.runner.predicates.service import test_linearizable as registers
from tests.runner.predicates.service import test_workload_coverage as keys


def verdict(journal, expectation):
    return judge(scenario(expectation), journal.events()).expectations[0].verdict


def without_reads(that, start):
    """Return a run in which n4 serves no read from ``start`` on."""
    if that == "no_stale_read":
        return keys.recorded(reads=lambda writer, reader, due: reader != "n4" or due < start)
    return registers.recorded(
        registers.editing(
            lambda node, t, kind: (node, kind) == ("n4", "read") and t > start, outcome="unknown"
        )
    )


@pytest.mark.parametrize("that", ["linearizable", "no_stale_read"])
@pytest.mark.parametrize(
    ("reads_until", "back_at", "result"), [(34, 36, "unknown"), (38, 36, "held"), (34, 99, "held")]
)
def test_a_node_owes_a_read_after_the_last_fault_unless_it_stays_down(that, reads_until, back_at, result):
    journal = without_reads(that, reads_until).kill(34, back_at, ["n4"])
    assert verdict(journal, expect("always", that)) == result


def test_a_recovery_without_a_read_at_the_restarted_node_is_unknown():
    journal = without_reads("no_stale_read", 30).kill(30, 32, ["n4"], "crash")
    assert verdict(journal, expect("after", "no_stale_read", of="crash", within="2s")) == "unknown"


@pytest.mark.parametrize("that", ["linearizable", "no_stale_read"])
@pytest.mark.parametrize(("leaves_at", "result"), [(30, "held"), (38, "violated")])
def test_a_member_that_has_left_may_return_outdated_values(that, leaves_at, result):
    if that == "linearizable":
        journal = registers.recorded(registers.stale(32, 40))
    else:
        journal = without_reads(that, 32)
        journal.add("read", 36.0, load="payments", node="n4", there={}, missing={"0": "350"})
    change(journal, "n4", 0, leaves_at, leaves_at + 0.1, leaves=True)
    assert verdict(journal, expect("always", that)) == result
