"""Predicates on blocks: agreement, safety, progress and proposals."""
