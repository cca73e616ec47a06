"""Step 3: the failures that prove nothing.

An excuse covers only its own period. These are doubted, which makes them unknown:

- Liveness, during a severe host stall, its aftermath and the time that the check looks back. Any stall
  postpones a deadline by the time that the nodes lost.
- Liveness, from the loss of a host on, and from when a node should have run again after a failed command.
- A node's failures, from a forced stop until the node is wiped, and liveness while that node fails.
- Every failure from the start of an unverified fault in a ``during`` or ``after`` window, or throughout if it
  is an explicit window's own fault. A failure that began before a fault that was over by the deadline still
  counts.

``other_faults`` has the excuses for a relapse.

*Liveness* is any failure that a delay can cause, including a change under ``unchanged``. It excludes a crash
and the silence that follows it, a finality conflict, a rollback, a lost write and a forbidden log line.
"""
