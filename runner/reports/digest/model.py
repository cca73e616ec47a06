"""A digest: a result, and a list of short items that explain it."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from enum import Enum
from typing import Any, NamedTuple

Record = Mapping[str, Any]
"""A part of ``verdict.json`` or ``gate.json``. Earlier versions wrote fewer keys."""


class Mark(Enum):
    """The status of an item, as it is printed."""

    PASSED = "ok"
    FAILED = "FAIL"
    UNKNOWN = "??"
    WARNING = "!!"
    SKIPPED = "--"
    NOTE = "note"


class Detail(NamedTuple):
    """Labelled lines below an item."""

    label: str
    lines: Sequence[str]


@dataclass(frozen=True)
class Item:
    """One statement. ``source`` is its place in the scenario, and ``report`` the path of a trial's report."""

    mark: Mark
    text: str
    details: Sequence[Detail] = ()
    source: str = ""
    report: str = ""
    code: Sequence[str] = ()
    """Lines to paste into a file, which are neither wrapped nor indented."""


@dataclass(frozen=True)
class Digest:
    """A verdict or decision (``result``) about ``name``. ``warning`` continues the headline."""

    result: str
    name: str
    about: str
    items: Sequence[Item]
    warning: str = ""
    subject: str = ""
    """The versions that a gate compared."""
