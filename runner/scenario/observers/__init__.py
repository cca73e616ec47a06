"""The section ``observe``: queries and their facts."""
