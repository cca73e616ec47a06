"""Node, network and workload state, rebuilt from journal events."""
