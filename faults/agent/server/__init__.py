"""The agent's main process, which connects all components and serves the runner's requests."""
