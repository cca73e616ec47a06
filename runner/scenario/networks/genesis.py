"""Parsing of ``network.genesis``, the origin of protocol times such as ``next epoch``."""

from __future__ import annotations

from collections.abc import Collection, Iterable
from contextlib import suppress
from typing import Any

from faults.fields import format_value
from runner.observers.values import InvalidValue, parse_timestamp
from runner.scenario.document.parse_context import Context
from runner.scenario.model import Network, Setup
from runner.scenario.problems import Loc, UnknownName

START = "start"
FORMS = (
    "a timestamp (2026-01-31T12:00:00Z or Unix time), a fact's name, a $variable saved in 'setup', or start"
)
MISSING = f"the network's genesis time is unknown: set network.genesis to {FORMS}"


def unix_time(value: Any) -> float | None:
    """Convert a timestamp to Unix seconds; return None for any other value."""
    with suppress(InvalidValue):
        return parse_timestamp(value)
    return None


def read_genesis(
    raw: Any, loc: Loc, setup: Iterable[Setup], facts: Collection[str] | None, context: Context
) -> str | None:
    """Return ``network.genesis`` as text, and report it unless it is a timestamp or a known name.

    The known names are ``start``, the variables that ``setup`` saves, and ``facts``. Nothing is reported if
    ``facts`` is None, which means that the available facts are unknown.
    """
    if raw is None:
        return None
    text = str(raw)
    names = [START, *(f"${step.save}" for step in setup if step.save), *sorted(facts or ())]
    if facts is not None and text not in names and unix_time(text) is None:
        message = f"{format_value(raw)} is not a valid genesis: write {FORMS}"
        context.report.add(loc, UnknownName(message, text, names))
    return text


def check_protocol_times(network: Network, context: Context) -> None:
    """Report protocol times that cannot be resolved because the network has no genesis.

    A protocol time is a start time (``moment``) such as ``next epoch`` or ``epoch 3``. The devnet needs no
    genesis.
    """
    if network.genesis is not None or any(group.use == "devnet" for group in network.groups):
        return
    for mention in context.mentions:
        time_spec = mention.value
        if (
            mention.kind == "moment"
            and time_spec.anchor in ("next", "nth")
            and time_spec.name in network.units
        ):
            context.report.add(mention.loc, f"'{time_spec}' cannot be scheduled because {MISSING}")
