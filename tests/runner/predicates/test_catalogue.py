"""Predicates are imported on first use."""

from faults.registry import LazyRegistry
from runner.predicates.predicate import catalogue


def test_every_predicate_can_be_found_without_importing_the_others():
    declared = LazyRegistry("runner.predicates", "name", {}, nested=True)._declaring
    builtin = {
        name: [cls.__module__] for name, cls in catalogue().items() if cls.__module__.startswith("runner.")
    }
    assert declared == builtin
