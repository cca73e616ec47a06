"""Tests of storage faults."""
