"""Runs ``overload`` steps. The agents send the requests: see ``faults.agent.workload.overload``."""
