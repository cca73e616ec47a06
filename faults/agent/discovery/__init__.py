"""Finding existing nodes, which Seatrial did not start, and the means to restart them."""
