"""Step 4: whether a signal meets the rule of its window."""
