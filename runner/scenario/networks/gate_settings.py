"""The keys of a network that only the standard gate uses."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Annotated, Any, Literal, Self

from pydantic import BeforeValidator, Field, WithJsonSchema, model_validator

from faults.fields import DurationField, NamesField, Values, as_list, problem
from runner.networks.protocol import Skips
from runner.records.comparison import ANSWER, ERROR_LINE, MEASURES, ROLLBACK
from runner.records.difference_waivers import parse_limit
from runner.scenario.checks.predicates import read_condition
from runner.scenario.document.parameters import with_verbatim_scalars
from runner.scenario.document.parse_context import Context, collect
from runner.scenario.document.pydantic_errors import validate_model
from runner.scenario.model import INVALID_CONDITION, Network, ThatField
from runner.scenario.networks.versions import check_halt_condition
from runner.scenario.problems import nearest_or_all

_DIFFERENCES = (*MEASURES, ANSWER, ERROR_LINE, ROLLBACK)


class PlannedHalt(Values):
    """The halt at which a chain changes its version. Its fields are those of an ``upgrade`` with ``upon``."""

    when: ThatField
    """Condition that a halted node meets, such as ``{log: UPGRADE NEEDED}``."""
    within: DurationField
    """Maximum time from the steady state until every node has halted."""
    upon: Literal["halt", "exit"] = "halt"
    """With ``exit``, the old program must also exit by itself."""


class AcceptedDifference(Values):
    """Accepts one difference between the candidate and the previous version.

    A gate prints such a waiver for each difference that it refuses. Its decision lists the accepted
    differences with their reasons, and names the waivers that accepted nothing.
    """

    difference: Annotated[str, Field(json_schema_extra={"enum": list(_DIFFERENCES)})]
    """What differs: a measure such as ``cpu``, an ``answer``, an ``error_line`` or the ``rollback``."""
    previous: Annotated[str, Field(pattern=r"\S"), WithJsonSchema({"type": ["string", "number"]})]
    """Previous version, as the decision names it. The waiver accepts nothing against another version."""
    reason: Annotated[str, Field(pattern=r"\S")]
    """Why the difference is acceptable."""
    of: str = ""
    """Group, workload, read call or kind of error line, exactly as the decision prints it."""
    up_to: str = ""
    """For a measure, the largest accepted ratio, such as ``2.6x``. Leaks, failed writes and lost peers take
    an excess instead, such as ``9 MB/min``.
    """
    fields: NamesField = ()
    """For an ``answer``, the fields that may change. Without them, the waiver accepts only a change of the
    answer as a whole, such as a new error.
    """

    @model_validator(mode="before")
    @classmethod
    def _reject_bare_name(cls, value: Any) -> Any:
        if isinstance(value, str):
            raise ValueError(
                "a waiver is a mapping: paste the line that 'seatrial gate' prints for the difference"
            )
        return value

    @model_validator(mode="after")
    def _is_narrow(self) -> Self:
        name, measure = self.difference, MEASURES.get(self.difference)
        if name not in _DIFFERENCES:
            hint = nearest_or_all(name, _DIFFERENCES)
            raise problem("difference", "unknown difference '{name}'{hint}", name=name, hint=hint)
        if self.fields and name != ANSWER:
            raise problem("fields", "only an 'answer' has fields: remove 'fields'")
        if measure is None and self.up_to:
            raise problem("up_to", "'{name}' has no size: remove 'up_to'", name=name)
        if name == ROLLBACK and self.of:
            raise problem("of", "a rollback concerns the whole network: remove 'of'")
        if name in (ANSWER, ERROR_LINE) and not self.of:
            subject = "read call" if name == ANSWER else "line"
            raise ValueError(f"'{name}' needs 'of': name the {subject} as the decision does")
        if measure and parse_limit(self.up_to, measure) is None:
            size = "a ratio, such as 2.5x" if measure.least else f"an excess, such as 5 {measure.unit}"
            text = f"'{name}' needs its size in 'up_to': write {size}"
            raise problem("up_to", text) if self.up_to else ValueError(text)
        return self


_AcceptField = Annotated[
    list[AcceptedDifference],
    BeforeValidator(as_list, json_schema_input_type=AcceptedDifference | list[AcceptedDifference]),
]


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
    accept: _AcceptField | None = None
    """Differences from the previous version that the gate accepts. It prints the line for each one."""


def check_gate_settings(raw: Mapping[str, Any], network: Network, context: Context) -> None:
    """Report the problems of the gate's keys in the network section ``raw``."""
    own, loc = {key: raw[key] for key in GateSettings.model_fields if key in raw}, ("network", "halt")
    if not own:
        return
    if isinstance(halt := own.get("halt"), dict) and halt.get("when") is not None:
        when = read_condition(halt["when"], (*loc, "when"), context) or INVALID_CONDITION
        own["halt"] = {**halt, "when": when}
    if "accept" in own:  # a version such as 1.10 is text
        own["accept"] = with_verbatim_scalars(
            own["accept"], ("network", "accept"), context.scalar_texts, True
        )
    settings = validate_model(GateSettings, own, ("network",), context.report) or GateSettings()
    for name in settings.skip or ():
        context.free_text(("network", "skip", name))
    for index in range(len(settings.accept or ())):
        entry = ("network", "accept", index) if isinstance(own["accept"], list) else ("network", "accept")
        for key in ("of", "reason"):
            context.free_text((*entry, key))
    if settings.halt:
        collect(settings.halt, raw["halt"], loc, context)
        check_halt_condition(settings.halt.when, loc, context)
        if not any(group.versions for group in network.groups):
            context.report.add(
                loc, "'halt' needs a version to upgrade to: add 'versions' to a group", key=True
            )
