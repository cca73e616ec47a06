"""The signed manifest of a gate or run (``evidence.json``), and its verification."""
