"""Compares a candidate with the previous version, in the undisturbed periods of a trial. Pure."""
