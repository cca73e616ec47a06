"""Identifies the programs that the nodes really run, and whether an upgrade changed anything."""
