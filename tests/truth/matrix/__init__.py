"""Every predicate in every node state and window, with the verdicts that the manual promises."""
