"""Descriptions of the syntax, for ``explain``, the manual and editors."""
