"""Interrupted starts, which kill the new processes of a node at ever later moments."""
