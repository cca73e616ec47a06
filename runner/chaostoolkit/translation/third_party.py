"""Adapts third-party activities and probes for use in a scenario.

Unsupported keys and invalid activities are dropped and listed with a reason.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from typing import Any

from faults.activity import Activity
from faults.chaostoolkit_fields import HttpProvider, ProcessProvider, Provider, PythonProvider
from runner.chaostoolkit.translation.omission import Omission
from runner.predicates.probe import Probe
from runner.scenario.problems import Loc, Position, Report
from runner.scenario.pydantic_errors import keys_of, validate_model

_PROVIDERS: Mapping[Any, type[Provider]] = {
    "python": PythonProvider,
    "process": ProcessProvider,
    "http": HttpProvider,
}
_LONGEST = 40


def supported_fields(
    raw: Any, cls: type[Activity | Probe], what: str, left_out: list[Omission]
) -> dict[str, Any] | None:
    """Return the supported fields of an activity or probe, or None if it is invalid.

    Omissions are appended to ``left_out`` under the label ``what``.
    """
    if not isinstance(raw, Mapping):
        left_out.append(
            Omission(what, "not an activity: expected a mapping with 'type', 'name' and 'provider'")
        )
        return None
    if "ref" in raw:
        left_out.append(Omission(what, "'ref' does not name an activity in the experiment"))
        return None
    provider = raw.get("provider")
    kept = _known(raw, keys_of(cls), what, left_out)
    if isinstance(provider, Mapping) and (known := _PROVIDERS.get(str(provider.get("type")))):
        kept["provider"] = _known(provider, keys_of(known), what, left_out, "provider.")
    if isinstance(pauses := raw.get("pauses"), Mapping):
        kept["pauses"] = {k: v for k, v in pauses.items() if v}
        if not kept["pauses"]:
            del kept["pauses"]
    if why := problems(kept, cls):
        left_out.append(Omission(what, why))
        return None
    return kept


def problems(raw: Any, cls: Any) -> str:
    """Validate ``raw`` against a scenario model; return the errors or an empty string."""

    def where(loc: Loc, key: bool) -> Position:
        return Position(".".join(map(str, loc)), 1, int(key))

    report = Report(where)
    validate_model(cls, raw, (), report)
    return "; ".join(f"{p.file}: {p.message}" if p.file else p.message for p in report.found)


def resolve_ref(raw: Any, activities: Mapping[str, Any]) -> Any:
    """Resolve a ``ref`` to its activity, without the tolerance.

    Other activities and dangling references are returned unchanged.
    """
    if not isinstance(raw, Mapping) or str(raw.get("ref")) not in activities:
        return raw
    return {k: v for k, v in activities[str(raw["ref"])].items() if k != "tolerance"}


def _known(
    raw: Mapping[str, Any], known: Iterable[str], label: str, left_out: list[Omission], within: str = ""
) -> dict[str, Any]:
    names = set(known)
    for key in raw:
        if key not in names:
            left_out.append(
                Omission(
                    f"'{within}{key}' of {label}",
                    _OMISSION_REASONS.get(key, "scenarios have no equivalent setting"),
                )
            )
    return {k: v for k, v in raw.items() if k in names and v is not None}


_OMISSION_REASONS = {
    "dry": "use 'seatrial plan' for a dry run",
    "tolerance": "tolerances apply only in the steady-state hypothesis, as in Chaos Toolkit",
}


@dataclass
class Names:
    """Generates unique step names from activity names."""

    taken: set[str] = field(default_factory=set)

    def make(self, text: Any, otherwise: str) -> str:
        """Return a valid, unused step name based on ``text``, falling back to ``otherwise``."""
        words = re.sub(r"[^a-z0-9_-]+", "_", str(text or "").lower()).strip("_-")
        words = words.lstrip("0123456789_-")
        if len(words) > _LONGEST:
            words = words[:_LONGEST].rpartition("_")[0] or words[:_LONGEST]
        base = name = words or otherwise
        number = 2
        while name in self.taken:
            name, number = f"{base}_{number}", number + 1
        self.taken.add(name)
        return name
