"""Node queries over HTTP, over gRPC or by command."""
