"""Tests of ``faults.agent.conditions``."""
