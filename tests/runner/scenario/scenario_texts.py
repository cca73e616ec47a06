"""Short scenario texts for tests, with markers at the expected error positions."""

from __future__ import annotations

import re

NETWORK = "network: {driver: local, nodes: {count: 5, use: devnet}}\n"


def scenario(*, step: str = "", expect: str = "", network: str = NETWORK, more: str = "") -> str:
    """A small scenario around one line of its timeline or its expectations."""
    text = "seatrial: 2\n" + network + more
    if step:
        text += "timeline:\n" + "".join(f"  - {line}\n" for line in step.split("\n"))
    if expect:
        text += "expect:\n" + "".join(f"  - {line}\n" for line in expect.split("\n"))
    return text


def marked(text: str) -> tuple[str, list[tuple[int, int]]]:
    """Return the text without its ``«`` marks, and the line and column of each mark."""
    positions = []
    plain = ""
    for part in re.split("(«)", text):
        if part == "«":
            lines = plain.split("\n")
            positions.append((len(lines), len(lines[-1]) + 1))
        else:
            plain += part
    return plain, positions
