"""Tests of ``faults.agent.queries``."""
