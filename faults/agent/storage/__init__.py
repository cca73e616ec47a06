"""Storage faults of local nodes: operations on data directories, and system call interception."""
