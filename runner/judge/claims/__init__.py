"""Verification of injected faults, with one module per kind of condition or event.

Each module defines the measurements for a phase and evaluates only the journal events of its own kind.
``fault_verification`` combines the claims of an occurrence (an ``Occurrence``: one repetition of
a step). ``runner.engine.observe.fault_measurements`` schedules the measurements.
"""
