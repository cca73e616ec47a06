"""The control socket of a live network: client, server and request handlers."""
