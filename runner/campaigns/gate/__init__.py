"""Release gates: the gate file, its pass rules, baselines and the launch decision."""
