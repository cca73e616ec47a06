"""Checks which faults this machine and a network's hosts can inject."""
