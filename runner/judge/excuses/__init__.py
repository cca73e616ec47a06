"""Step 3: the failures that prove nothing."""
