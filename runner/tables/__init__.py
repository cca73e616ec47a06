"""A journal as data for analysis: facts, requests and graphs. Pure, and independent of pandas."""
