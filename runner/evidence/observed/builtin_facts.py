"""The names of the facts that Seatrial measures at each node's processes, and of newer derived facts."""

RESOURCE_FACTS = ("memory", "open_files", "threads")
"""In the order of a sample's ``resources``."""
FINALITY_LAG = "finality_lag"
UNITS = {"memory": "bytes", "open_files": "files", "threads": "threads", FINALITY_LAG: "blocks"}
"""The built-in facts whose names are not reserved: a query's fact of that name replaces one at all nodes."""
