"""Pure checks on snapshots and the network model, grouped by what they examine."""
