"""Reads ``aliases.txt``: the module paths and names of earlier releases. ``aliases`` applies them.

Every command loads the table, so its format is one that needs no parser to be imported.
"""

import os

MODULES: dict[str, str] = {}
"""Old module path → current module path."""

NAMES: dict[str, dict[str, str]] = {}
"""Old module path → old name → current name, as ``name`` or ``module:name``."""

MEMBERS: dict[str, dict[str, dict[str, str]]] = {}
"""Current module path → ``Class``, ``function()`` or ``Class.method()`` → old name → current name."""

with open(os.path.join(os.path.dirname(__file__), "aliases.txt"), encoding="utf-8") as _file:
    for _old, _new in (line.split() for line in _file if line[0] not in "#\n"):
        _module, _, _name = _old.partition(":")
        if _name.endswith(")"):
            _function, _, _parameter = _name[:-1].partition("(")
            MEMBERS.setdefault(_module, {}).setdefault(f"{_function}()", {})[_parameter] = _new
        elif "." in _name:
            _class, _, _attribute = _name.partition(".")
            MEMBERS.setdefault(_module, {}).setdefault(_class, {})[_attribute] = _new
        else:
            (NAMES.setdefault(_module, {}) if _name else MODULES)[_name or _module] = _new
