"""Workloads, the client traffic sent during a run: value types, and presets in scenario syntax.

The agent (``faults.agent.workload``) sends the requests, the engine starts and stops the workload, and the
outcome is judged from the journal.
"""
