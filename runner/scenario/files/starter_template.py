"""The commented files that ``seatrial init`` writes: a scenario, and skeletons of a network and a client."""

from __future__ import annotations

from pathlib import Path

_TEXT = """\
# A scenario: a network and a timeline of faults. The standard checks decide whether the network stayed
# safe and recovered. 'seatrial plan FILE' lists them, and 'seatrial run FILE' runs the trial.
# 'seatrial explain' lists all faults; 'seatrial explain kill' describes one and its fields.
seatrial: 2                # scenario format version
name: first
about: A partition into halves, then as many crashes as the quorum tolerates.
seed: 1                    # random seed for 'pick' and 'halves'; the same seed selects the same nodes

network:
  driver: local            # processes on this machine, each in its own network namespace
  nodes: {count: 7, use: devnet, layer: 500ms}   # n1 … n7 of the built-in chain (or your own: run: [prog, …])

# One fault per step. Each step begins when the network has recovered from the previous one.
timeline:
  - {for: 8s, partition: halves, name: split}
  - {for: 8s, kill: {pick: f}, name: crash}
"""


def text() -> str:
    """Return the starter scenario, which is valid without changes."""
    return _TEXT


def project() -> dict[str, str]:
    """Return the text of each file of a new project, by name."""
    folder = Path(__file__).with_name("starter")
    skeletons = {name: (folder / name).read_text(encoding="utf-8") for name in ("network.yaml", "client.py")}
    return {"scenario.yaml": _TEXT, **skeletons}
