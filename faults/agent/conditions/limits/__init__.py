"""Resource limits for nodes: CPU, memory, disk space and disk bandwidth.

``cgroup_hierarchies`` and ``cgroups`` manage cgroups v1 and v2. ``volumes`` mounts file systems for
local-driver nodes; ``disk_full`` and ``disk_throttle`` make a disk full or slow. ``node_limits`` limits one
node, and ``reconciler`` reconciles all nodes with the state. ``usage`` and ``write_probe`` measure the
resources and disk speed that a node actually gets.
"""
