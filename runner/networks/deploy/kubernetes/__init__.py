"""Deployment from Kubernetes manifests or a Helm chart, into a new namespace for each trial."""
