"""Journals of live trials, which are judged again without a network.

``outcomes.yaml`` has their correct results. ``pytest --record TEST`` renews a live test's journals, and
``python -m tests.recorded NAME RUN`` adds that of any other run.
"""
