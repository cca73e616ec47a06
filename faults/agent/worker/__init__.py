"""The parts that the agent's two worker processes share: the monitor and the load generator."""
