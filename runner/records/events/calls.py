"""Events with the answers of both versions to the same read calls."""
