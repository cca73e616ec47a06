"""Gives generated steps names that say what they do, such as ``kill-leader`` for ``kill-4368``. Pure."""

from __future__ import annotations

import json
import re
from collections.abc import Mapping
from itertools import count
from typing import Any

from faults.fields import as_list
from runner.campaigns.explore.checks import Timeline
from runner.campaigns.explore.search_space import kind_of

_GENERATED = re.compile(r"(?<![\w-])[a-z_]+-\d+(?![\w-])")
_WITHOUT_RANDOMNESS = ("kill", "pause", "isolate", "restart", "power_loss", "crash_point", "fsync")
_FIXED_KEYS = ("name", "at", "after_recovery", "when", "within", "for", "until", "flap")


def readable_names(timeline: Timeline) -> dict[str, str]:
    """Return generated name → readable name."""
    names: dict[str, str] = {}
    taken = {step.get("name") for step in timeline}
    for step in timeline:
        kind = kind_of(step)
        if re.fullmatch(rf"{kind}-\d+", step.get("name", "")):
            stem = re.sub(r"[^a-z0-9]+", "-", f"{kind}-{_subject(step[kind], names)}".lower())[:40].strip("-")
            numbered = (stem if number == 1 else f"{stem}-{number}" for number in count(1))
            names[step["name"]] = name = next(name for name in numbered if name not in taken)
            taken.add(name)
    return names


def renamed(text: str, names: Mapping[str, str]) -> str:
    """Replace the generated names in a text."""
    return _GENERATED.sub(lambda match: names.get(match[0], match[0]), text)


def readable(timeline: Timeline) -> Timeline:
    """Rename the steps, and the references to them."""
    return list(json.loads(renamed(json.dumps(list(timeline)), readable_names(timeline))))


def seed_names(timeline: Timeline) -> dict[str, str]:
    """Return readable name → generated name for the steps whose name may seed a random choice."""
    names = readable_names(timeline)
    return {
        names[step["name"]]: step["name"] for step in timeline if step.get("name") in names and _draws(step)
    }


def _draws(step: Mapping[str, Any]) -> bool:
    fault = step[kind_of(step)]
    if kind_of(step) not in _WITHOUT_RANDOMNESS or step.keys() - {kind_of(step), *_FIXED_KEYS}:
        return True
    return isinstance(fault, Mapping) and "pick" in fault and fault.get("where") != "leader"


def _subject(fault: Any, earlier: Mapping[str, str]) -> str:
    if not isinstance(fault, Mapping):
        return fault if isinstance(fault, str) else "nodes"
    if fault.get("where") in ("leader", {"not": "leader"}):
        return "leader" if fault["where"] == "leader" else "follower"
    targets = [str(target) for target in as_list(fault.get("of") or [])]
    if any(target.partition(".")[0] in earlier for target in targets):
        return "victim"
    if "pick" in fault:
        return {"1": "one", "minority": "minority"}.get(str(fault["pick"]), "several")
    return "-".join(targets) if 0 < len(targets) <= 2 else "nodes"
