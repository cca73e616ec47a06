"""A verdict quotes the other value that a lookup returned."""

import pytest

from tests.builders.event_types import type_errors
from tests.runner.predicates.service.test_workload_coverage import always, recorded

LOOKUPS = pytest.mark.parametrize(
    ("event", "fields", "predicate"),
    [
        ("found", {"missing": {"0": "7"}}, "nothing_lost"),
        ("read", {"there": {}, "missing": {}}, "no_stale_read"),
    ],
)


def result_of(event, predicate, **fields):
    journal = recorded(stored=lambda reader, *_: reader != "n2")
    journal.add(event, 40.5, load="payments", node="n2", wrong={"0": "7"}, **fields)
    assert not type_errors(e for e in journal.events() if "wrong" in e)
    return always(journal, predicate)


@LOOKUPS
def test_mismatched_value_is_quoted_on_one_truncated_line_without_changing_the_verdict(
    event, fields, predicate
):
    mismatch = {"stream": 0, "number": 7, "text": "rate\nlimited" + "x" * 5000}
    plain = result_of(event, predicate, **fields)
    quoted = result_of(event, predicate, **fields, mismatch=mismatch)
    assert (quoted.verdict, plain.verdict, quoted.causes) == ("violated", "violated", plain.causes)
    assert "rate limited" in quoted.reason
    assert len(quoted.reason) < len(plain.reason) + 300
