"""Tests of ``faults.agent.host``."""
