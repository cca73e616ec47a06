"""The judge tested against simulated runs whose truth is known (docs/contributing/ground-truth.md).

The modules of this folder make the random runs, in these stages:

- Hidden world (``scripts``, ``timeline``, ``world``, ``store``): 3 to 5 nodes, and usually one defect. Graphs
  include reported peer lists and often a helper. Chains have regular or Poisson block times, a pause during
  start-up, or hashes in mixed case. The host may be suspended or starved.
- Faults (``scripts``, ``faults``): a partition, kill or pause that is single, repeated (also on other
  targets), flapping or staggered; an overlapping fault, or a harmless one in the background.
- Degraded view (``visibility``, ``monitor``, ``store_api``): time-outs, errors, missing fields, missed
  samples, slow polling, broken lookups, log rotation and backlog.
- Journal (``recording``, ``workload``, ``virtual_agent``, ``logs``): the real observers, sampler, final
  audit, workload code and log reader, on a virtual clock.
- Expectations (``expectations``, ``scenarios``): most predicates, every counted fact and window, with lists,
  ``not``, ``share``, ``where``, step names as targets, ``missing``, ``tolerate`` and ``despite``.
- Comparison (``reference``, ``properties``): the truth of each expectation, and the acceptable verdicts.

The random runs lack wiped disks, nodes that join or leave, slots and layers. The matrix has them, and
``tests/runner/judge/test_proposals.py`` generates chains with slots. ``available`` and ``linearizable`` need
longer runs, so ``test_availability`` and ``test_registers`` generate their own.
``tests/runner/workload/test_linearizability.py`` also compares ``linearizable`` with Porcupine.
"""
