"""The faults that a gate's search must not inject, because the gate skips a scenario that has them.

A skipped scenario stands for its faults that no running scenario has, such as the wipe of a resync. If it has
none, it stands for the whole class of its first fault: one skipped crash rules out all crashes.
The long trial stands for nothing, because it only repeats the faults of the other scenarios.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any

from runner.campaigns.explore.hazards import cuts_power, label_of
from runner.campaigns.explore.orderings import CLASSES
from runner.campaigns.gate.candidate.comparing_steps import design_of
from runner.campaigns.gate.candidate.scope import standard_gate
from runner.campaigns.gate.gate_file import LoadedGate
from runner.scenario.document import yaml_parser
from runner.scenario.document.overrides import read_file
from runner.scenario.model import Scenario
from runner.scenario.portable.raw_steps import UPGRADE, RawStep, kind_of
from runner.scenario.portable.traits import Traits

_CRASHES = ("kill", "restart", "crash_point", "power_loss")


def skipped_faults(loaded: LoadedGate, base: Scenario, left_out: Collection[str]) -> dict[str, str]:
    """Return the label of each forbidden fault, with the scenario that forbids it.

    ``left_out`` has the scenarios that did not run, for example on this host, and any others to avoid.
    """
    names = Traits(base).skips.keys()
    timelines = {
        name: one.resolved.get("timeline") or () for name, one in loaded.scenarios.items() if not one.watch
    }
    running = {label for name in timelines.keys() - {*left_out} for label in _labels(timelines[name])}
    skipped = [(name, steps) for name, steps in timelines.items() if name in left_out]
    own = dict(_scenarios(sorted(loaded.left_out_files)))
    known = dict(_scenarios(sorted(standard_gate().parent.glob("*.yaml")))) | own
    skipped += [(name, known[name]) for name in sorted(names & known.keys())]
    if names - known.keys():  # the gate file has renamed a scenario
        skipped += [(name, steps) for name, steps in own.items() if name not in left_out]
    forbidden: dict[str, str] = {}
    for name, steps in skipped:
        labels = [] if design_of(steps) else _labels(steps)
        for label in [label for label in labels if label not in running] or labels[:1]:
            forbidden.setdefault(label, name)
    return forbidden


def includes(label: str, template: Mapping[str, Any]) -> bool:
    """Return whether a step of the search can do what the fault with this label does."""
    kind = kind_of(template)
    if label == "power_loss":
        return cuts_power(template)
    if CLASSES.get(label) == "crash":
        return kind in _CRASHES
    if CLASSES.get(label) == "cut":
        return CLASSES.get(kind) == "cut"
    return label == label_of(template) or (kind == "request" and label.startswith(kind))


def _labels(steps: Sequence[RawStep]) -> list[str]:
    faults = ({kind_of(step): step[kind_of(step)]} for step in steps if kind_of(step) not in ("", UPGRADE))
    return [*map(label_of, faults)]


def _scenarios(files: Sequence[Path]) -> Iterator[tuple[str, list[RawStep]]]:
    for file in files:
        data = yaml_parser.read(read_file(file, str(file), []) or b"", str(file)).data
        if isinstance(data, dict) and isinstance(data.get("timeline"), list) and "watch" not in data:
            yield (
                str(data.get("name") or file.stem),
                [one for one in data["timeline"] if isinstance(one, dict)],
            )
