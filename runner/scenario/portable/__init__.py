"""The keys that let one scenario run on any network. Pure.

The loader replaces them with ordinary steps and settings before it validates the scenario. So the planner,
the judge and a run's stored ``scenario.yaml`` never see them.
"""
