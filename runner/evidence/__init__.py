"""The evidence that predicates build on: findings, the observed history, and the soundness rules.

Nothing here does I/O or knows a particular predicate. Each part imports only those above it in this list:

- ``findings``: the values that predicates and the judge exchange.
- ``finality.blocks``: the record of the blocks that each node reported.
- ``observed``: what the run has shown so far. ``runner.state`` fills it from the journal.
- ``decision``: a predicate's view of one window, and the rules that turn its evidence into a finding.
- ``finality.rules``: whether final blocks stayed final.
"""
