"""Network partitions with nftables, for all traffic or for selected ports.

``desired_partitions`` parses the desired state. In a lab, packets are dropped in the ``switch_table``;
otherwise in each receiver's network namespace (``receiver_tables``, with ``set_elements`` and ``ruleset``).
"""
