"""Node queries over HTTP or by command."""
