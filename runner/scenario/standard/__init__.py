"""The conditions of the standard checks. ``runner.records.checks`` names the module of each. Pure."""
