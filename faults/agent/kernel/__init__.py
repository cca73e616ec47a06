"""Linux interfaces: system calls, netlink, nftables and scheduling priority."""
