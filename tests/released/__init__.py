"""The two promises: stored data of every release opens, and what the newest user docs show keeps working.

Each released commit has a folder with its runs and campaigns; ``scenarios.tar.xz`` has the scenarios that it
shipped. Only the newest has its interfaces: help text, scenario schema and documented Python names.
"""

from pathlib import Path

NEWEST = Path(__file__).parent / "3ed1f39d"
