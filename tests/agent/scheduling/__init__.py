"""Tests of ``faults.agent.scheduling``."""
