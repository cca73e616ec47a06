"""The agent protocol's framing, replies and shared field types."""
