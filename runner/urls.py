"""Parses the URLs that users give."""

from __future__ import annotations

from urllib.parse import SplitResult, urlsplit


def split_url(text: str) -> SplitResult:
    """Split a URL. Raises ValueError, without quoting the URL, if its host or port is malformed.

    ``urlsplit`` checks the port only when it is read, and the resolver may wrap a large port around.
    """
    try:
        url = urlsplit(text)
        if url.port != 0:  # None without a port; raises ValueError if non-numeric or out of range
            return url
    except ValueError:  # its message may quote a credential
        pass
    raise ValueError("the URL has an invalid host or port: expected HOST or HOST:PORT, with port 1 to 65535")
