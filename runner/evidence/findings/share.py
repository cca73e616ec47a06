"""How many of the targets must comply: ``all any most none 80% 3``, ``exactly 1`` or ``at most 1``."""

from __future__ import annotations

import math
import re
from collections.abc import Mapping
from dataclasses import dataclass
from functools import cache
from typing import Annotated, Any, Literal

from pydantic import BeforeValidator, WithJsonSchema

from faults.fields import NUMBER, format_value, problem
from faults.name_lists import abbreviate

SHARE = rf"(?:all|any|most|{NUMBER}%|\d+|exactly \d+)"


@dataclass(frozen=True)
class Share:
    """A demand on a number of nodes: at least ``least(n)`` of n, exactly that many, or at most ``value``."""

    kind: Literal["all", "any", "most", "percent", "count", "exactly", "at most"]
    value: float = 0

    def least(self, total: int) -> int:
        """Return the minimum number of ``total`` nodes that must comply."""
        required = {
            "all": total,
            "any": 1,
            "at most": 0,
            "most": total // 2 + 1,
            "percent": math.ceil(total * self.value / 100 - 1e-9),  # a rounding error must not add a node
        }
        return required.get(self.kind, int(self.value))

    def latest(self, times: Mapping[str, float]) -> float | None:
        """Return the latest time that enough nodes have reached to satisfy the share.

        ``times`` has one time per node. For the times 3, 5 and 9, ``all`` gives 3, ``most`` 5 and ``any`` 9.
        Return None if the share requires no node, or more nodes than there are.
        """
        needed = self.least(len(times))
        return sorted(times.values())[-needed] if 0 < needed <= len(times) else None

    @property
    def is_capped(self) -> bool:
        """Whether the share has an upper limit on the number of complying nodes."""
        return self.kind in ("exactly", "at most")

    def accepts(self, complying: int, total: int) -> bool:
        """Return whether ``complying`` of ``total`` nodes meet the demand."""
        return self.least(total) <= complying <= (self.value if self.is_capped else total)

    def __str__(self) -> str:
        if self.kind == "percent":
            return f"{self.value:g}%"
        if (self.kind, self.value) == ("at most", 0):
            return "none"
        if self.is_capped:
            return f"{self.kind} {self.value:g}"
        return f"{self.value:g}" if self.kind == "count" else self.kind


@cache
def parse_share(text: str) -> Share:
    """Read a share. Raises ValueError if the text is not a valid share."""
    if text in ("all", "any", "most"):
        return Share(text)  # type: ignore[arg-type]
    if text == "none":
        return Share("at most", 0)
    if m := re.fullmatch(rf"({NUMBER})%", text):
        if float(m[1]) <= 100:
            return Share("percent", float(m[1]))
    elif m := re.fullmatch(r"(exactly )?(\d+)", text):
        return Share("exactly" if m[1] else "count", int(m[2]))
    elif m := re.fullmatch(r"at most (\d+)", text):
        return Share("at most", int(m[1]))
    raise ValueError(f"{text!r} is not a share")


def share_text(value: Any) -> str:
    """Validate a share and return its text. Raise a validation error that lists the valid forms."""
    text = str(value) if isinstance(value, int) and not isinstance(value, bool) else value
    if isinstance(text, str):
        try:
            parse_share(text)
        except ValueError:
            pass
        else:
            return text
    raise problem(
        "share",
        "{v} is not a valid 'share': expected all, any, most, none, 80%, 3, 'exactly 1' or 'at most 1'",
        v=format_value(value),
    )


def percent(value: Any) -> float:
    """Read ``50%`` as 0.5, or raise a validation error. A float is taken to be a fraction already."""
    if isinstance(value, float):
        return value
    if isinstance(value, str) and (m := re.fullmatch(rf"({NUMBER})%", value)):
        return float(m[1]) / 100
    raise problem(
        "percent", "{v} is not a valid percentage: expected a value such as 50%", v=format_value(value)
    )


ShareField = Annotated[
    str,
    BeforeValidator(share_text),
    WithJsonSchema(
        {
            "anyOf": [
                {"type": "string", "pattern": f"^{SHARE}$", "examples": ["80%"]},
                {"type": "string", "pattern": r"^at most \d+$", "examples": ["at most 1"]},
                {"type": "string", "const": "none"},
                {"type": "integer", "minimum": 0},
            ]
        }
    ),
]
PercentField = Annotated[
    float,
    BeforeValidator(percent),
    WithJsonSchema({"type": "string", "pattern": f"^{NUMBER}%$", "examples": ["50%"]}),
]


def grouped(reasons: Mapping[str, str], most: int = 4) -> str:
    """Format reasons, grouping nodes that share one: ``n1, n2: no answer (timeout); n5 is down``."""
    by_reason: dict[str, list[str]] = {}
    for node, reason in reasons.items():
        by_reason.setdefault(reason, []).append(node)
    # The reason's wording is the same for one node and for several, so that it can be searched for.
    parts = [
        f"{names(nodes)}{':' if len(nodes) > 1 else ''} {reason}"
        for reason, nodes in list(by_reason.items())[:most]
    ]
    if len(by_reason) > most:
        parts.append(f"and {sum(map(len, list(by_reason.values())[most:]))} more")
    return "; ".join(parts)


def names(members: list[str] | tuple[str, ...], most: int = 8) -> str:
    """Join names, abbreviating more than ``most`` as in ``n1, n2 and 30 more``."""
    return abbreviate(members, most if len(members) <= most else most - 1)
