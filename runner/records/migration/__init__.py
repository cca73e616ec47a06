"""Upgrades the records of earlier versions as they are read, so that other code sees one format.

No other code may match Seatrial's own messages. The patterns here describe released text, so they never
change. Every upgrade is idempotent, and copies a record instead of modifying it.
"""
