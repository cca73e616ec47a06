"""The requests to agents that collect evidence of faults, with one module per kind of measurement.

A measurement only writes journal events, which ``runner.verification`` evaluates. ``registry`` lists the
measurements, and ``runner.engine.observe.fault_measurements`` runs their jobs.
"""
