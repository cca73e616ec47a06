"""The record of reported blocks, which ``observed.fact_history`` feeds. It knows no windows or faults."""
