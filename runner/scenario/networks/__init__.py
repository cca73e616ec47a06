"""The section ``network``: drivers, groups, hosts and topologies."""
