"""Tests of ``faults.agent.clock``."""
