"""Discovery and tracking of existing nodes, which Seatrial did not start."""
