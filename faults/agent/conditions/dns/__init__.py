"""DNS failure injection."""
