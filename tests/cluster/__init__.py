"""A real two-node Kubernetes cluster for tests, from Debian packages and one Go binary, without a registry.

Tests use the fixture ``cluster``. ``python -m tests.cluster`` lists the commands for manual use.

Everything runs under one process (``init_process``) in private PID, network and mount namespaces, so the
kernel removes the cluster when that process exits. It exits once the cluster is unused. Each node (``node``)
is a network namespace on a shared switch with containerd, kubelet and kube-proxy, and can be powered off or
disconnected.
"""
