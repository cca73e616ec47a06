"""Planted defects as a test of the judge: a defect that an expectation claims to exclude is never held."""
