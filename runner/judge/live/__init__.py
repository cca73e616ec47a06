"""Provisional results while a run is in progress."""
