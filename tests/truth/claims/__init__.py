"""Tests the claims of the blind-spot analysis against real defects of the simulated devnet."""
