"""Random search for a fault schedule that breaks a network, with shrinking of the first one found.

``search_space`` generates schedules and ``shrink`` minimizes them; both are pure. ``search`` runs the trials.
"""
