"""Errors and warnings about a plan, found before anything runs."""
