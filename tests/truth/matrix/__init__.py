"""Every predicate in every node state and window, with the verdicts that the manual promises.

A cell is named ``row / situation / window / variant``. One node, the subject, is in the state for 14 s. The
real planner, observers and workload code write the journal, and only the judge's verdict is used.

- ``rows``: a condition for each predicate and counted fact, its duty, and a defect that breaks it.
- ``situations``: the steps that cause each state, and what they do to the nodes.
- ``duties``: what a node owes in each state, according to the manual.
- ``cells``: the variants, and the verdict that each cell must get.
- ``rules``: cells for replays, runs that end too early and healthy quorums, with their controls.
- ``pairs``: properties that compare two cells.
- ``world``, ``store``, ``networks``, ``journal``: the hidden network, its scenario and its journal.
"""
