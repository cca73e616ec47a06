"""Tests of ``faults.agent.monitor``."""
