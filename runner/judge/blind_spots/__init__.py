"""Finds the defects that a held run would have missed, by planting them and judging again. Pure."""
