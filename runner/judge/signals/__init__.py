"""Step 2: when each condition was met, when it failed, and when that is unknown."""
