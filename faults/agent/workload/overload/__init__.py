"""The load generator's part of the fault ``overload``: rising load, large values, and their read-back."""
