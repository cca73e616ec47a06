"""Conditions of nodes and links. Each module defines one kind, with its merging and serialisation.

The model, the planner and the runner iterate over the registry that ``condition`` builds from these modules.
``faults.agent`` applies conditions on a host, and ``runner.verification`` verifies them.
"""
