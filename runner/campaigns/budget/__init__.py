"""``gate --budget``: the repeats and the search that fill the time that a gate's own trials leave."""
