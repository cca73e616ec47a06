"""What a protocol promises, as its preset or the network file declares it for the standard checks."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING, Annotated, Any, Literal, Self

from pydantic import AfterValidator, BeforeValidator, Field, model_validator

from faults.fields import DurationField, NamesField, Values, as_list, problem
from faults.quorum import parse_quorum
from runner.records.checks import STANDARD

if TYPE_CHECKING:
    CheckName = str
else:
    CheckName = Literal[tuple(STANDARD)]


class Waiver(Values):
    """Removes a standard check, for all or some steps and nodes. It has no effect on ``expect``.

    Every verdict and gate decision lists the waivers that applied, with their reasons.
    """

    check: CheckName
    """Standard check to waive."""
    reason: Annotated[str, Field(pattern=r"\S")]
    """Why a healthy network does not meet the check."""
    steps: Annotated[NamesField, Field(min_length=1)] | None = None
    """Names of steps, or kinds of fault such as ``power_loss``. The check is waived from the start of each
    until the first step after its recovery. Default: the whole run. For ``graceful_stop``, the steps in which
    a node may be killed after its stop timeout.
    """
    nodes: Annotated[NamesField, Field(min_length=1)] | None = None
    """Nodes, groups or targets of a step that need not meet the check. Default: all nodes."""
    fact: str | None = None
    """Fact for which to waive a check that examines several, such as ``agree``. Default: all."""
    line: Annotated[str, Field(pattern=r"^[^\r\n]*\S[^\r\n]*$", max_length=300)] | None = None
    """For ``no_crash``, literal text: a log line that contains it is no crash. The check stays in force for
    exits and for all other lines. It applies to all steps and nodes.
    """

    @model_validator(mode="before")
    @classmethod
    def _reject_bare_check(cls, value: Any) -> Any:
        if isinstance(value, str):
            check = value if value in STANDARD else "CHECK"
            raise ValueError(f"a waiver needs a check and a reason: write {{check: {check}, reason: WHY}}")
        return value

    @model_validator(mode="after")
    def _has_valid_scope(self) -> Self:
        if self.fact and "fact" not in STANDARD[self.check].waivable_by:
            raise problem("fact", "'{check}' examines no single fact: remove 'fact'", check=self.check)
        if self.nodes and "nodes" not in STANDARD[self.check].waivable_by:
            text = "'{check}' is about the whole network: remove 'nodes', or narrow the workload's targets"
            raise problem("nodes", text, check=self.check)
        if self.line and self.check != "no_crash":
            raise problem("line", "only 'no_crash' can allow a log line: remove 'line'")
        if self.line and (self.steps or self.nodes):
            raise problem("line", "'line' applies to all steps and nodes: remove 'steps' and 'nodes'")
        return self


WaiversField = Annotated[list[Waiver], BeforeValidator(as_list, json_schema_input_type=Waiver | list[Waiver])]


Skips = dict[str, Annotated[str, Field(pattern=r"\S")]]


def _quorum(value: Any) -> float:
    if (quorum := parse_quorum(str(value))) is None:
        raise problem("quorum", "'quorum' must be a fraction of the stake, such as 1/2 or 2/3")
    return quorum


def _expression(text: str) -> str:
    try:
        matches_everything = re.search(text, "")
    except re.error as error:
        raise problem("fatal", "invalid regular expression: {error}", error=str(error)) from None
    if matches_everything:
        raise problem("fatal", "this matches an empty line: quote a part of the fatal message")
    return text


class Protocol(Values):
    """The ``protocol`` section of an observer preset."""

    quorum: Annotated[float, BeforeValidator(_quorum)] | None = None
    """The default of the network's ``quorum`` in format 2."""
    recovery: DurationField | None = None
    """The default recovery deadline. It is ignored if the network does not declare its unit."""
    durable_height: bool = False
    """Whether ``height`` never decreases, not even after a crash."""
    volatile_finality: bool = False
    """Whether a killed node may resume from an older final block, and then regain the same blocks."""
    blocks: Literal["always", "on_demand"] | None = None
    """With ``always``, the chain is never idle, and must report every fact that is not ``optional``. With
    ``on_demand``, it grows only with writes, and is idle after 5 s. Default: as the steady state shows.
    """
    optional: NamesField = ()
    """The facts that some chains do not report. Seatrial does not wait for them."""
    fatal: Annotated[list[Annotated[str, AfterValidator(_expression)]], BeforeValidator(as_list)] = Field(
        default_factory=list
    )
    """Regular expressions for the log lines after which a node is broken, even if its process lives on."""
    waive: WaiversField = Field(default_factory=list)
    """Waivers for the whole protocol. For example, Spacemesh may revert layers."""
    skip: Skips = Field(default_factory=dict)
    """The scenarios of the standard gate that the protocol cannot survive, each with a reason."""
