"""Attachment of existing nodes, which keep their faults when their processes or addresses change."""
