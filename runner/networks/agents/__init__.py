"""The runner's side of the agents: deployment, transports, links and request routing."""
