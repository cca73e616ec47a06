"""Predicates on the values of facts: bounds, filters and constancy."""
