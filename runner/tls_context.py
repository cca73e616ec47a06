"""TLS settings for the servers of a user's infrastructure, such as Kubernetes, Consul and collectors."""

from __future__ import annotations

import ssl


def client_context(ca_file: str | None = None, ca_folder: str | None = None) -> ssl.SSLContext:
    """Return a context that verifies the certificate chain and the host name, as kubectl and curl do.

    Python's default also rejects a CA without a key usage, which many private CAs lack. Without arguments,
    the system's CAs are trusted. Raises OSError.
    """
    context = ssl.create_default_context(cafile=ca_file, capath=ca_folder)
    context.verify_flags &= ~ssl.VERIFY_X509_STRICT
    return context
