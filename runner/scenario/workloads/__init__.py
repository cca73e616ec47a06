"""The section ``workload``."""
