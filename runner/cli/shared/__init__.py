"""Option parsing, input loading and output that several commands share."""
