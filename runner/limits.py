"""Input limits that several packages share. docs/reference/input-limits.md lists all limits."""

MAX_TRIALS = 10_000
"""Trials that one command may plan."""
MAX_JOBS = 1000
"""Trials at the same time."""
MAX_NODES = 10_000
"""Nodes in all groups of a network."""
MAX_PLUGIN_FILE_BYTES = 128 << 10
"""A preset or predicate file, which every run stores."""
MAX_CREDENTIAL_BYTES = 64 << 10
MAX_INVENTORY_BYTES = 4 << 20
"""An Ansible inventory or a kubeconfig."""
MAX_DATA_BYTES = 256 << 20
"""Generated data: Terraform state, node files, stored results, responses of Consul and export targets."""
