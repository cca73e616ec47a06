"""The types of the journal's events. ``docs/reference/events.md`` explains the fields."""
