"""A model of all top-level keys, for the JSON Schema and ``explain``.

The loader does not use it: each section is parsed by its own module.
"""

from __future__ import annotations

from typing import Any, Literal

from runner.scenario.checks.expectations import ExpectationFields
from runner.scenario.document.chaostoolkit_settings import ToolkitFields
from runner.scenario.document.top_level import TopFields
from runner.scenario.model import Abort, StepFields, ThatField
from runner.scenario.networks.network_fields import NetworkFields
from runner.scenario.portable.fields import PortableFields
from runner.scenario.workloads.workload_fields import WorkloadFields


class ScenarioFields(PortableFields, TopFields):
    """The top-level keys of a scenario file."""

    seatrial: Literal[1, 2]
    """Version of the scenario format. Format 2 applies the standard checks, and format 1 only ``expect``,
    unless the run records a crash, a conflict or a lost write.
    """
    network: str | NetworkFields
    """Network under test, or the path of a file that describes it."""
    parameters: dict[str, Any] | None = None
    """Named values that replace ``$name`` in the scenario. ``--param`` overrides them."""
    sweep: dict[str, Any] | None = None
    """Values of each parameter for ``seatrial sweep``, such as ``{lasting: [10s, 30s]}``, or a mapping of
    labels to values of any kind (see ``parameters``). ``check`` validates every combination or, above 100,
    each value with the other parameters at their defaults.
    """
    workload: WorkloadFields | list[WorkloadFields] | None = None
    """Client requests to send during the run."""
    chaostoolkit: ToolkitFields | None = None
    """Settings for Chaos Toolkit activities and probes."""
    define: dict[str, ThatField] | None = None
    """Named conditions that can be reused wherever a predicate is accepted."""
    timeline: list[StepFields] | None = None
    """Steps that inject faults, in any order if they have ``at``."""
    expect: list[ExpectationFields] | None = None
    """Conditions that must hold before, during or after faults, or always, besides the standard checks."""
    abort: list[Abort] | None = None
    """Conditions that heal all faults and end the trial early."""
