"""Identifies the programs that the nodes really run, and whether an upgrade changed anything.

The result is stored under ``running`` in ``inputs.json``. Arguments and variables may be secrets, so a trial
compares its two versions in memory, and stores only whether they were the same. Between trials, a program
that only one trial saw is no difference, because it may have started after the inspection.
"""
