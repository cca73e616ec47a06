"""The section ``timeline``: steps, their targets and their times."""
