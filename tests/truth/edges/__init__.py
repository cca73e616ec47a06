"""Simulated runs in continuous time, whose polls and defects straddle the edges of a step."""
