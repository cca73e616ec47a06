"""The outcome of a whole run, with its causes, incidents and remedies."""
