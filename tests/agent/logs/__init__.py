"""Tests of ``faults.agent.logs``."""
