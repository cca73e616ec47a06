"""Tests of ``faults.agent.processes``."""
