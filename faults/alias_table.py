"""Reads ``aliases.txt``: the module paths and names of earlier releases. ``aliases`` applies them.

Every command loads the table, so its format is one that needs no parser to be imported.
"""

import os

MODULES: dict[str, str] = {}
"""Old module path → current module path."""

NAMES: dict[str, dict[str, str]] = {}
"""Old module path → old name → current name, as ``name`` or ``module:name``."""

with open(os.path.join(os.path.dirname(__file__), "aliases.txt"), encoding="utf-8") as _file:
    for _old, _new in (line.split() for line in _file if line[0] not in "#\n"):
        _module, _, _name = _old.partition(":")
        (NAMES.setdefault(_module, {}) if _name else MODULES)[_name or _module] = _new
