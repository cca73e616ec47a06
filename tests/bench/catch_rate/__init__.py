"""The cases and the scoring of ``bench_catch_rate.py``."""
