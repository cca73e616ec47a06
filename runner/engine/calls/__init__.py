"""Sends the same read calls to both versions, and journals their answers for the judge to compare."""
