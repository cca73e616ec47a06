"""The top-level keys and simple fields of a scenario.

Each section is parsed by its own module.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Annotated, Any

from pydantic import Field

from faults.fields import DurationField, Values
from runner.networks.protocol import WaiversField
from runner.scenario.model import Limits

TOP_KEYS = (
    "seatrial",
    "name",
    "about",
    "seed",
    "parameters",
    "sweep",
    "network",
    "needs",
    "setup",
    "workload",
    "chaostoolkit",
    "predicates",
    "define",
    "timeline",
    "recovery",
    "extra_recovery",
    "duration",
    "watch",
    "pace",
    "waive",
    "expect",
    "abort",
    "limits",
)
FORMATS = (1, 2)
TITLE = r"[A-Za-z0-9][A-Za-z0-9._-]{0,99}"


def is_format_1(document: Mapping[str, Any]) -> bool:
    """Return whether a scenario's document declares format 1."""
    return document.get("seatrial") == 1


class StandardFields(Values):
    """The settings of the standard checks, which a scenario and its network may both have."""

    recovery: DurationField | None = None
    """Recovery deadline of the standard checks. A scenario's value replaces that of its network. Default: the
    preset's, or else ``90s``; longer if the block interval or ``ready.within`` needs it.
    """
    waive: WaiversField | None = None
    """Standard checks that a healthy network does not meet, each with a reason."""


class TopFields(StandardFields):
    """The top-level fields that need no parser of their own."""

    name: Annotated[str, Field(pattern=f"^{TITLE}$")] | None = None
    """Name of the scenario, used in reports and run folders. Default: the file name."""
    about: str = ""
    """Short description of the scenario."""
    seed: Annotated[int, Field(ge=0)] | None = None
    """Random seed for target selection. ``--seed`` overrides it. Default: random."""
    predicates: str | list[str] | None = None
    """Python files that define custom predicates, relative to the scenario. Requires ``--allow-exec``."""
    duration: DurationField | None = None
    """Length of every trial, from its steady state, also with ``--brief``. A trial lasts longer only if a
    step or a check is still undecided then. Default: the run ends after its last recovery.
    """
    watch: DurationField | None = None
    """Least duration of the run, from its steady state (format 2). The last recovery is watched for its whole
    deadline, and the check ``stays healthy`` then applies until the end. In a gate, the trial runs beside the
    others for as long as they last, and takes no job's slot. Default: the run ends after its last recovery.
    """
    limits: Limits | None = None
    """Safety limits, such as the blast radius and the maximum duration."""
