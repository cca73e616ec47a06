"""Continuous trials against a long-lived testnet (``seatrial watch``).

``quiet_hours``, ``pacing``, ``error_budget`` and ``retention`` are policies, which ``options`` parses.
``history`` stores results, ``scheduler`` runs the trials, and ``alert_deduplication`` suppresses repeated
notifications.
"""
