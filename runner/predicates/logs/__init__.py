"""Predicates on the nodes' logs."""
