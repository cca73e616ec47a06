"""Predicates on the connections between nodes."""
