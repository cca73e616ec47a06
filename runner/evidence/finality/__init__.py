"""Finality: which blocks each node reported, and whether it has kept the final ones.

``blocks`` is the record, which ``observed.fact_history`` feeds with every sample. ``rules`` applies that
record to a window. Predicates only call the rules, and word their results.

The guarantees, the modules that check them, and the predicates that report them:

1. No two nodes finalize different blocks at one height (``no_conflict``). ``blocks.block_ledger`` finds the
   heights with two hashes, and ``rules.conflicts`` those that count.
2. A pass of 1 rests on compared hashes. ``blocks.branches`` finds the parts of a chain that share no height
   with the others, and ``rules.conflicts`` makes them a gap.
3. A node's final height never falls, and it replaces no final block (``never_back``). The ledger reports
   replaced blocks, and ``blocks.stray_heads`` a ``head`` that replaces one. Only a wipe,
   ``rules.stored_finality`` and ``rules.volatile_finality`` excuse a fall. The last two never excuse a
   replaced block.
4. A node keeps the blocks that it had finalized before a fault (``prefix_intact``).
   ``blocks.confirmations`` records the blocks that were read again, and ``rules.prefixes`` judges them.
5. At the end of the run, a node serves the final blocks that it reported, unless it prunes (the standard
   ``never_back``): ``rules.holes``.
6. A restart of all nodes loses no final block (``never_back`` and ``no_conflict``): ``rules.lost_finality``.
   Without finality, it loses at most the chain's tip (``keeps_chain``): ``rules.blackouts``.
7. A verdict says which old blocks were not checked: ``rules.final_audit``.

Guarantee 5 needs a query by ``$height``, and so does 4 unless lists of recent blocks overlap. Without one,
``rules.lost_finality`` infers a loss from heights and their pace. Add no further such heuristic: the answer
to a loss that polls cannot show is that query, and guarantee 7.

``runner.engine.observe`` chooses the blocks to read again. ``blocks.fork_detection`` and ``blocks.depth``
serve the comparisons of ``head``, whose blocks are not final.
"""
