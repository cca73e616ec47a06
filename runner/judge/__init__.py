"""Derivation of the verdict from a journal: recovery times, reasons and exit code.

Reading the journal is the only I/O, and an import contract keeps the agents out of reach. ``judge`` is the
entry point. It has ``runner.verification`` verify the faults, and judges each expectation in four steps:
``runner.state``, and then ``signals``, ``excuses`` and ``windows`` here. ``docs/contributing/judging.md``
explains them.

Beside these, ``standard`` frames the standard checks, ``figures`` measures, ``verdict`` concludes, and
``live`` follows a run in progress. ``planting`` and ``blind_spots`` find what a held run would have missed.
"""
