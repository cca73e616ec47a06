"""The windows and results of the standard checks."""
