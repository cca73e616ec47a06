"""A real Kubernetes cluster on this machine, for tests: two nodes, made of Debian's packages and one program
that is built from Go modules. No registry is asked.

``python -m tests.cluster`` says how to work with it by hand; tests ask for the fixture ``cluster``.

Everything runs below one process in a process namespace of its own (``init_process``), with network and mount
namespaces that nobody else holds: when that process ends, however it does, the kernel takes all of it away.
It ends by itself when nobody uses the cluster any more. A node (``node``) is a network namespace on a common
switch with containerd, kubelet and kube-proxy; it can lose its power or its cable.
"""
