"""Tests of ``faults.agent.tracking``."""
