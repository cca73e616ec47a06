"""The view that a predicate examines, and the soundness rules that turn its evidence into a finding.

Predicates may not read starts, states, graces or polls. They ask these modules instead:

- ``duties``, ``read_duty``: when does a node owe a response, progress, a proposal or reads?
- ``succession``, ``counters``, ``value_changes``: which process reported a value, and may it still catch up?
- ``time_alignment``: how old is a value, and how long can a change take to show?
- ``after_fault``: which nodes still owe an observation at the end of the run?
"""
