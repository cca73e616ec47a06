"""Compares each phrase of a held verdict with what happened."""
