"""The limits of a launch that follow from the gate file and the network alone."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Sequence
from pathlib import Path
from typing import Any

import yaml

from runner.campaigns.gate.candidate import rolling
from runner.campaigns.gate.tally import short_list
from runner.campaigns.model import Series
from runner.records.difference_waivers import ACCEPT
from runner.scenario.document import yaml_parser
from runner.scenario.document.overrides import read_file
from runner.scenario.files import bundled_examples
from runner.scenario.model import Scenario
from runner.scenario.portable.traits import Traits
from runner.scenario.problems import Problem, nearest_or_all

STANDARD = "standard"
IF_UNSUPPORTED = "skip_if_unsupported"


def standard_gate() -> Path:
    """Return the installed standard gate's file. Raises ExampleError."""
    return bundled_examples.root() / STANDARD / "gate.yaml"


def standard_scenarios(*, on_demand: bool = False) -> list[str]:
    """Return the names of the installed standard gate's scenarios, without those that only stand in.

    ``on_demand`` includes those that run only to confirm a suspected difference.
    """
    kept = (one for one in _entries() if not one.get("instead") and (on_demand or one.get("times", 1)))
    return [one.get("name", Path(one["file"]).stem) for one in kept]


def _entries() -> list[dict[str, Any]]:
    return list(yaml.safe_load(standard_gate().read_bytes())["scenarios"])


def missing_from_copy(names: Collection[str]) -> dict[str, str]:
    """Return the scenarios that an edited or outdated copy of the standard gate lacks, with that reason."""
    return {name: "not in this copy of the gate" for name in standard_scenarios() if name not in names}


def skipped_if_unsupported(scenario: Scenario) -> list[str]:
    """Return the scenarios that the network file does without on a host that cannot run them."""
    return Traits(scenario).skips_if_unsupported


def unknown_skips(base: Scenario, names: Collection[str]) -> Iterator[Problem]:
    """Report the scenarios that the network skips, if neither this gate nor the standard one has them."""
    former_names = (one["formerly"] for one in _entries() if "formerly" in one)
    known, file = sorted({*names, *standard_scenarios(on_demand=True), *former_names}), base.network.file
    skips = [("skip", name) for name in base.resolved["network"].get("skip", ())]
    skips += [(IF_UNSUPPORTED, name) for name in skipped_if_unsupported(base)]
    for key, name in (skip for skip in skips if skip[1] not in known):
        document = yaml_parser.read(read_file(Path(file), file, []) or b"", file)
        at = document.keys.get((key, name)) or document.keys.get((key,)) or document.where(("network", key))
        yield Problem(
            file, at.line, at.column, f"the gate has no scenario '{name}'{nearest_or_all(name, known)}"
        )


def without_candidate(scenarios: Iterable[Scenario]) -> Iterator[str]:
    """Say that a gate without ``candidate`` compares nothing, if its networks suggest otherwise."""
    if any(
        one.resolved["network"].get(ACCEPT) or any(group.versions for group in one.network.groups)
        for one in scenarios
    ):
        yield "nothing was compared with a previous version: the gate file lacks 'candidate: true'"


def of_series(series: Series) -> Sequence[str]:
    """Return the notes on a series. The long trial's steps have the names of other scenarios' steps."""
    if series.is_long and series.caveats:
        return [f"in {series.name}, {'; '.join(series.caveats)}"]
    return series.caveats


def caveats(base: Scenario) -> Iterator[str]:
    """Yield the parts of this network that a candidate's gate never runs."""
    groups = base.network.groups
    changed = Traits(base).last_versions
    if changed and (
        same := [one.name for one in groups if not (one.name in changed or one.helper or one.waits)]
    ):
        yield f"the candidate runs only on {short_list([*changed])}, and not on {short_list(same)}"
    if rolling.must_roll(Traits(base)):
        yield rolling.CAVEAT
    if earlier := list(dict.fromkeys(name for group in groups for name in [*group.versions][:-1])):
        yield f"the candidate is the last of 'versions', so this gate never runs {short_list(earlier)}"
    if waiting := [group.name for group in groups if group.waits]:
        yield f"this gate never starts {short_list(waiting)}, because of 'waits'"
