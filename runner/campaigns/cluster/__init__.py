"""Runs trials inside a Kubernetes cluster (``--in-cluster``)."""
