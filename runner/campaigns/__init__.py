"""Campaigns of many trials: gates, sweeps and summaries.

This package selects and schedules trials and aggregates their results. Each trial is a ``seatrial run``
subprocess, and its result is read from its run folder.
"""
