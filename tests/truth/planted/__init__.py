"""Planted defects as a test of the judge: a defect that an expectation claims to exclude is never held.

The defects of ``runner.judge.planting`` are edited into the journal of a healthy run.

- ``subjects``: healthy random runs, and the held runs of real networks in ``tests/released``.
- ``claims``: the defects, nodes and period that each check claims, read from the scenario's text and the
  journal's ``step`` events. Checks with ``not``, ``share``, ``where``, ``rate`` or ``gain`` make no claim;
  the random runs cover them.
- ``exposure``: whether a defect lasts long enough in that period: the resolution, plus the stall time for
  ``progress``.
- ``trials``: plants defects at random nodes and times, often at the edges of the period, and judges each.
"""
