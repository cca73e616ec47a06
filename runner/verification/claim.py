"""The claim interface and the registry of all claims.

A fault names the claims that need evidence (``Fault.claims``). Each module of this package lists the claims
that it verifies in ``CLAIMS``. Claim names must be unique.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from functools import cache
from types import MappingProxyType

from faults.registry import import_all
from runner.state.index import JournalIndex
from runner.state.occurrences import Interval, Occurrence
from runner.verification.result import ClaimResult


@dataclass(frozen=True)
class Claim:
    """An effect that a fault claims to have, and the means to verify it from the journal."""

    name: str
    prove: Callable[[JournalIndex, Occurrence, Interval], ClaimResult]
    """The function that evaluates the evidence for one interval of an occurrence."""
    of: str = ""
    """The key of the condition being verified; empty if the claim is about an event."""
    at_once: bool = False
    """Whether the claim is about instants rather than time ranges."""
    lapses: tuple[str, ...] = ()
    """The claim's names in agents' ``lapsed`` events. If set, nodes can also escape the fault."""


@cache
def claims() -> Mapping[str, Claim]:
    """Return all claims by name. Raise TypeError on a duplicate name."""
    by_name: dict[str, Claim] = {}
    for module in import_all("runner.verification"):
        for claim in getattr(module, "CLAIMS", ()):
            if claim.name in by_name:
                raise TypeError(f"duplicate claim name {claim.name!r}")
            by_name[claim.name] = claim
    return MappingProxyType(by_name)


@cache
def instantaneous_claims() -> frozenset[str]:
    """Return the names of the claims about instantaneous events."""
    return frozenset(name for name, claim in claims().items() if claim.at_once)
