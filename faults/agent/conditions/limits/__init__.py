"""Resource limits for nodes: CPU, memory, disk space and disk bandwidth.

``cgroups`` manages cgroups v1 and v2, and ``disk_throttle`` makes a disk slow. ``node_limits`` limits one
node, and ``reconciler`` reconciles all nodes with the state. ``usage`` and ``write_probe`` measure the
resources and disk speed that a node actually gets.
"""
