"""Step 2: when each condition was met, when it failed, and when that is unknown.

The resolution and ``missing`` are applied once, to the signal:

- A gap up to the resolution continues what surrounds it. Its parts in consecutive flaps, or between a node's
  pauses, add up. Longer gaps are ignored if together they fit into ``missing``. No allowance covers a whole
  window, or a node that has no result in it.
- A silence beyond the resolution is a failure from its start, for ``up`` and in ``after``. Elsewhere it is a
  gap.
- A response counts only if its request was sent inside the window, and since the node's last restart. Earlier
  responses serve as baselines. A failure of a fact with a long ``every`` is dated by its polls.

An *excess* is a value beyond its limit that passes for a while, because the healthy network had such peaks or
gaps. If it lasts, it is a failure from its start. So is a series of unusually long excesses with only brief
dips between them. ``after`` stays open until that is decided, and the end of the run waits for an excess in
``always``. A window that ends during an unusually long excess is unknown.
"""
