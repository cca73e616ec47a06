"""Random search for a fault schedule that breaks a network, with shrinking of each failure.

``search_space`` generates schedules and ``shrink`` minimizes them; both are pure. ``schedule_queue`` groups
schedules into trials, ``trials`` runs them, and ``search`` turns failures into findings.
"""
