"""Scripts that the runner passes to a host's Python as source text, before the agent's code is there."""
