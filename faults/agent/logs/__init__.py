"""Following and searching nodes' logs."""
