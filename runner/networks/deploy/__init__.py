"""A fresh network for each trial: deployment back ends, their lifecycle, and cleanup after a crash."""
