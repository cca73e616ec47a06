"""From text to a document: YAML, overrides, parameters, names and top-level keys."""
