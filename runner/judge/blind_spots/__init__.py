"""Finds the defects that a held run would have missed, by planting them and judging again. Pure.

``search`` chooses the slots to test. In each, a defect has two forms:

- The *short form* lasts for the window's own limit, plus two samples. In ``after``, it ends just past the
  deadline.
- If that passes, the *whole form* lasts for the whole stretch. Its result applies only to stretches that are
  as long.

The limit ``min_s`` is the longest part of a stretch that contains no caught form, plus one poll, block
interval or query timeout. It assumes that a longer defect is caught too. A stretch is a *blind spot* if no
caught form fits it, or if its window closes over two stall times before the stretch ends.

Only conditions that can notice a defect count. A stuck node that the quorum needs may stop all nodes, so
comparisons do not count for it. Slots are of one kind if they agree in expectation, layer, selection, role
facts such as ``leader``, and being the fault's target; the slot with the most room is tested.

Beyond 200 samples, a replay has only the samples around the defect, and a control without the defect must not
be violated. Chains with irregular blocks, and ``rate``, need all samples. The default analysis is limited by
the journal's size, not by elapsed time, so a journal always gives the same result.
"""
