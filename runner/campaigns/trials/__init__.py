"""The trials of a campaign: their identity, order, processes, records and results."""
