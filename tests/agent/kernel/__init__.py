"""Tests of ``faults.agent.kernel``."""
