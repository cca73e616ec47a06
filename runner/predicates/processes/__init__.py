"""Predicates on the nodes' processes."""
