"""Tests of ``faults.agent.discovery``."""
