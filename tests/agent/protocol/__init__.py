"""Tests of ``faults.agent.protocol``."""
