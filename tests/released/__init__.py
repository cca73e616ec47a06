"""Backward compatibility with the outputs and inputs of released versions.

Each released commit has a folder with its runs (``runs.tar.xz``), JSON Schema and help text.
"""
