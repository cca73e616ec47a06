"""The schedule of fault changes: when each change applies, and for how long."""
