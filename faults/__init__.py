"""Fault definitions: the network model, target selection, and one module per kind of fault."""

try:
    from faults.aliases import install as _install_aliases
except ModuleNotFoundError:  # the agent is delivered to hosts without the rest of this package
    pass
else:
    _install_aliases()
