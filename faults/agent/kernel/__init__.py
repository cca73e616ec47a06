"""Linux interfaces: system calls, processes, cgroups, netlink and nftables."""
