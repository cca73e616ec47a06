"""What a gate with ``candidate: true`` adds: it puts one release through the whole life of a node."""
