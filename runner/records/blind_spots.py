"""The part of a verdict that says which defects a held run would have caught."""

from __future__ import annotations

from typing import Literal, get_args

Defect = Literal[
    "crash", "silence", "halt", "stuck_node", "fork", "rollback", "lost_connections", "lost_write"
]
DEFECTS: tuple[Defect, ...] = get_args(Defect)
