"""Observation of a running network: node queries, samples, logs, reachability and audits."""
