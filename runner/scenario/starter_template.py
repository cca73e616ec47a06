"""The commented starter scenario that ``seatrial init`` writes."""

from __future__ import annotations

_TEXT = """\
# A scenario: a network, a timeline of faults, and the expectations that must hold.
# 'seatrial check FILE' checks it, 'seatrial plan FILE' shows what it would do, 'seatrial run FILE' runs it.
# 'seatrial explain' lists all faults and predicates; 'seatrial explain kill' describes one and its fields.
seatrial: 1                # scenario format version
name: first
about: A 15 s partition, then as many crashes as the quorum tolerates. Nodes must agree within 15 s of each.
seed: 1                    # random seed for 'pick' and 'halves'; the same seed selects the same nodes

network:
  driver: local            # processes on this machine, each in its own network namespace
  nodes: {count: 7, use: devnet}   # n1 … n7 of the built-in chain (or your own: run: [prog, …])

# Named conditions, for reuse below.
define:
  healthy: [connected, {agree: head}]

# One fault per step. Times count from the steady state, when all 'before' expectations have held.
timeline:
  - {at: 5s, for: 15s, partition: halves, name: split}
  - {at: split + 3s, for: 5s, clock: {of: split.a, pick: 1, offset: +30s}, name: skew}
  - {at: end of split + 20s, for: 5s, kill: {pick: f}, name: crash}

expect:
  - {before: faults, within: 30s, hold: 3s, that: healthy}
  - {during: split, that: components == 2}
  - {after: split, within: 15s, hold: 3s, that: [healthy, {progress: height}]}
  - {after: crash, within: 15s, hold: 3s, that: [healthy, {progress: height}]}
  - {always: [no_crash, {no_conflict: finalized}, {never_back: finalized}]}
# A held run lists its blind spots, such as a lost write: add a 'workload' to check for it.

# Safety limits: the maximum duration, and the most nodes faulted at once (blast radius).
# A partition counts the nodes outside its largest side: a 5/4 split hits 4 of 9 nodes.
limits: {time: 5m, hit: 60%}
"""


def text() -> str:
    """Return the starter scenario, which is valid without changes."""
    return _TEXT
