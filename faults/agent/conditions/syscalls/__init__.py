"""Crash points and fsync faults, which intercept the system calls of local nodes."""
