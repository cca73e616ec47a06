"""Link impairments: latency, jitter, packet loss, duplication, reordering, corruption, bandwidth.

``impairments`` parses the desired state and ``classifier`` classifies packets with nftables. The impairments
are applied by ``qdiscs`` (HTB with netem) if the kernel has netem, otherwise by the userspace delay
``delay_engine`` through NFQUEUE. ``kernel_support`` detects which is available, ``reconciler`` coordinates
the parts, and ``undo`` cleans up after a dead agent.
"""
