"""Shared test builders: plans, journals, a simulated engine, and an agent with nodes."""
