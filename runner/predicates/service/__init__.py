"""Predicates on a workload's requests, and on availability."""
