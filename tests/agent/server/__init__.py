"""Tests of ``faults.agent.server``."""
