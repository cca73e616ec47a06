"""Parameter sweeps, and the summaries of their trials."""
