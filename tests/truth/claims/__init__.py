"""Tests the claims of the blind-spot analysis against real defects of the simulated devnet.

A random scenario, with or without the standard checks, runs on the devnet's simulation. A real form of a
defect that it "would have caught" (``defects``) is then switched on at a random node and time, for the
claim's ``min_s``. That run must be violated.
"""
