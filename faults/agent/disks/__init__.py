"""Nodes' data folders and the file systems that hold them."""
