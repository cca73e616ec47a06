"""Simulated runs in continuous time, whose polls and defects straddle the edges of a step.

Each run has one step on three nodes. ``generator`` draws it, and ``reference`` derives the right results from
those choices. It varies:

- The checks: one condition in ``always``, ``during`` and ``after``; the standard checks with their final
  stop; or both. Standard checks alone always see a chain, and sometimes have a waiver for one node.
- The step: a pause, a kill, a graceful kill, a slow link, a restart of one to three nodes, a wipe, a roll, or
  a member that joins or leaves.
- Durations: up to 0.8 s for a poll, 2.5 s for a stop, 1.4 s for a boot, and 40 s for the platform's delay
  before a start.
- Observation: a poll every 0.5 to 60 s, and a second host whose messages are up to 2.8 s late.
- Healthy behaviour: the block interval, peaks of resource use, recurring waits of requests, and the
  workload's own connections.
- Disturbances: a host stall in the recovery, and a later pause or slow link.
- Safety defects: a rollback, changed value, crash, forbidden line or rewritten block, within 2.5 s of an
  edge.
- Lapses, which often begin or end at an edge: a false fact, a halt, slow requests, or a node that is silent,
  disconnected, stuck or refuses writes.
- Other defects: a missing start-up line, a wiped node that stays behind, a sudden or gradual leak, a slow
  tail, or a crash in the final stop.

The reference accepts either verdict if the poll that revealed a defect spans the window's edge, or if a lapse
is within one poll of its limit.
"""
