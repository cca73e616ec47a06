"""Fault definitions: the network model, target selection, and one module per kind of fault."""
