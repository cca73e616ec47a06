"""The life cycle of nodes' processes: starting, signalling and crash detection."""
