"""The keys of a network that only the standard gate uses."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Literal

from faults.fields import DurationField, NamesField, Values
from runner.networks.protocol import Skips
from runner.scenario.checks.predicates import read_condition
from runner.scenario.document.parse_context import Context, collect
from runner.scenario.document.pydantic_errors import validate_model
from runner.scenario.model import INVALID_CONDITION, Network, ThatField
from runner.scenario.networks.versions import check_halt_condition


class PlannedHalt(Values):
    """The halt at which a chain changes its version. Its fields are those of an ``upgrade`` with ``upon``."""

    when: ThatField
    """Condition that a halted node meets, such as ``{log: UPGRADE NEEDED}``."""
    within: DurationField
    """Maximum time from the steady state until every node has halted."""
    upon: Literal["halt", "exit"] = "halt"
    """With ``exit``, the old program must also exit by itself."""


class GateSettings(Values):
    """How the standard gate treats a network."""

    halt: PlannedHalt | None = None
    """Planned halt at which the standard gate upgrades the nodes. Default: it may do so at any time."""
    skip: Skips | None = None
    """Scenarios of the standard gate that the protocol cannot survive by design, each with the reason:
    ``{resync: a wiped node gets a new identity}``. The decision lists them as never tried.
    """
    skip_if_unsupported: NamesField = ()
    """Scenarios of the standard gate to leave out on a host that cannot run them, such as ``[power-loss]``
    without root. Other hosts still run them. Default: such a host stops the gate with *cannot tell*.
    """


def check_gate_settings(raw: Mapping[str, Any], network: Network, context: Context) -> None:
    """Report the problems of the gate's keys in the network section ``raw``."""
    own, loc = {key: raw[key] for key in GateSettings.model_fields if key in raw}, ("network", "halt")
    if not own:
        return
    if isinstance(halt := own.get("halt"), dict) and halt.get("when") is not None:
        when = read_condition(halt["when"], (*loc, "when"), context) or INVALID_CONDITION
        own["halt"] = {**halt, "when": when}
    settings = validate_model(GateSettings, own, ("network",), context.report) or GateSettings()
    for name in settings.skip or ():
        context.free_text(("network", "skip", name))
    if settings.halt:
        collect(settings.halt, raw["halt"], loc, context)
        check_halt_condition(settings.halt.when, loc, context)
        if not any(group.versions for group in network.groups):
            context.report.add(
                loc, "'halt' needs a version to upgrade to: add 'versions' to a group", key=True
            )
