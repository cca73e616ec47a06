"""Network partitions with nftables, for all traffic or for selected ports.

``desired_partitions`` parses the desired state. With the local driver, packets are dropped in the namespace
that routes between nodes (``switch_table``); otherwise in each receiver's network namespace
(``receiver_tables``, with ``set_elements`` and ``ruleset``).
"""
