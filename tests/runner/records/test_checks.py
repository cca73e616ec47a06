"""The table of checks is complete, and no gate tolerates the failure of a safety check."""

from types import SimpleNamespace

import pytest

from runner.campaigns.trials.symptoms import damage_in
from runner.predicates.predicate import Predicate, catalogue
from runner.records.cause import Cause
from runner.records.checks import DAMAGE, STANDARD

USER_DEFINED = {"log", "unchanged"}
"""The scenario says what these forbid, which may be as harmless as an election."""


def is_safety(cls):
    forbids = cls.cumulative and not (cls.awaits_witness or cls.delay_can_violate)
    refutes = cls.has_counterexample is not Predicate.has_counterexample
    return cls.allows_no_grace or refutes or forbids or "Checks safety" in cls.__doc__


def damage_of(cause):
    result = SimpleNamespace(
        verdict="violated", causes=[cause], standard=False, failed_s=1, name="", reason=""
    )
    return [one.kind for one in damage_in(SimpleNamespace(incidents=(), waivers=(), expectations=[result]))]


@pytest.mark.parametrize(
    "name", sorted(n for n in catalogue().keys() - USER_DEFINED if is_safety(catalogue()[n]))
)
def test_every_safety_predicate_names_damage_that_a_gate_refuses(name):
    assert damage_of(Cause(name, "finalized")) == [DAMAGE[name].kind]


@pytest.mark.parametrize(
    "cause",
    [Cause("prefix_intact", "head"), Cause("prefix_intact", "finalized", kind="unresponsive"), Cause("up")],
)
def test_a_missed_deadline_is_no_damage(cause):
    assert not damage_of(cause)


@pytest.mark.parametrize("row", STANDARD.values(), ids=STANDARD)
def test_a_standard_check_has_its_words(row):
    assert row.about
    assert bool(row.result) == (row.when == "always")
    assert bool(row.words) == bool(row.module)
