"""Rendering of a plan as text, SVG and JSON."""
