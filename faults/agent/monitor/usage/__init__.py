"""What each node costs over time: CPU time, traffic, disk space, disk writes and log volume."""
