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
from runner.scenario.document.pydantic_errors import keys_of, validate_model
from runner.scenario.problems import Loc, Position, Report

_PROVIDERS: Mapping[Any, type[Provider]] = {
    "python": PythonProvider,
    "process": ProcessProvider,
    "http": HttpProvider,
}
_MAX_NAME_LENGTH = 40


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
    fields = _keep_known_keys(raw, keys_of(cls), what, left_out)
    if isinstance(provider, Mapping) and (provider_class := _PROVIDERS.get(str(provider.get("type")))):
        fields["provider"] = _keep_known_keys(provider, keys_of(provider_class), what, left_out, "provider.")
    if isinstance(pauses := raw.get("pauses"), Mapping):
        fields["pauses"] = {k: v for k, v in pauses.items() if v}
        if not fields["pauses"]:
            del fields["pauses"]
    if errors := problems(fields, cls):
        left_out.append(Omission(what, errors))
        return None
    return fields


def problems(raw: Any, cls: Any) -> str:
    """Validate ``raw`` against a scenario model; return the errors or an empty string."""

    def locate(loc: Loc, key: bool) -> Position:
        # There is no file, so the file name carries the dotted path of the problem. The column only tells a
        # problem with a key (1) from a problem with its value (0).
        return Position(file=".".join(map(str, loc)), line=1, column=int(key))

    report = Report(locate)
    validate_model(cls, raw, (), report)
    return "; ".join(
        f"{problem.file}: {problem.message}" if problem.file else problem.message for problem in report.found
    )


def resolve_ref(raw: Any, activities: Mapping[str, Any]) -> Any:
    """Replace ``{ref: NAME}`` by a copy of the activity with that name in ``activities``.

    The copy has no ``tolerance``, which is the pass criterion of a probe in the hypothesis. Anything else is
    returned unchanged, including a reference to an unknown name.
    """
    if not isinstance(raw, Mapping) or str(raw.get("ref")) not in activities:
        return raw
    return {k: v for k, v in activities[str(raw["ref"])].items() if k != "tolerance"}


def _keep_known_keys(
    raw: Mapping[str, Any],
    known_keys: Iterable[str],
    label: str,
    left_out: list[Omission],
    key_prefix: str = "",
) -> dict[str, Any]:
    """Return the non-null entries with a known key, and record the other keys in ``left_out``."""
    names = set(known_keys)
    for key in raw:
        if key not in names:
            left_out.append(
                Omission(
                    f"'{key_prefix}{key}' of {label}",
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
        slug = re.sub(r"[^a-z0-9_-]+", "_", str(text or "").lower()).strip("_-")
        slug = slug.lstrip("0123456789_-")
        if len(slug) > _MAX_NAME_LENGTH:
            # Cut at a word boundary if there is one.
            slug = slug[:_MAX_NAME_LENGTH].rpartition("_")[0] or slug[:_MAX_NAME_LENGTH]
        base = name = slug or otherwise
        number = 2
        while name in self.taken:
            name = f"{base}_{number}"
            number += 1
        self.taken.add(name)
        return name
