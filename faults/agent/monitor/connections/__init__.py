"""Connections between nodes, read from the kernel's socket tables."""
