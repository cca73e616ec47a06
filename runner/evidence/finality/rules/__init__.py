"""The finality rules, which predicates apply to their view of a window."""
