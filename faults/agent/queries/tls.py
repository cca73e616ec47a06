"""TLS for non-blocking connections to nodes. Imported on demand, because loading OpenSSL is slow."""

from __future__ import annotations

import errno
import select
import socket
import ssl
from collections.abc import Mapping
from functools import lru_cache
from typing import Any, cast

from faults.agent.kernel.syscalls import memfd_create
from faults.agent.protocol.reply import Refused

_RETRY = (ssl.SSLWantReadError, ssl.SSLWantWriteError)
_NAME_MISMATCH = (62, 64)  # OpenSSL's verification codes for a host name and an IP address


class TlsSocket(ssl.SSLSocket):
    """A socket that raises the errors of a plain socket, and EPROTO for TLS failures.

    Read at least 16 KiB (one record) at a time: epoll does not see data that OpenSSL has buffered.
    """

    def handshake(self) -> int:
        """Continue the handshake; return the epoll event to wait for, or 0 when done. Raises OSError."""
        try:
            self.do_handshake()
        except _RETRY as error:
            return select.EPOLLIN if isinstance(error, ssl.SSLWantReadError) else select.EPOLLOUT
        except ssl.SSLError as error:
            raise _as_socket_error(error) from None
        return 0

    def send(self, data: Any, flags: int = 0) -> int:
        """Send bytes. After BlockingIOError, the next call must start with the same bytes."""
        try:
            return super().send(data, flags)
        except ssl.SSLError as error:
            if not isinstance(error, _RETRY):
                self.recv()  # raises the alert that the server sent before it closed, if any
            raise _as_socket_error(error) from None

    def recv(self, buflen: int = 1 << 14, flags: int = 0) -> bytes:
        """Receive one record."""
        try:
            return super().recv(buflen, flags)
        except ssl.SSLError as error:
            raise _as_socket_error(error) from None


def _as_socket_error(error: ssl.SSLError) -> OSError:
    """Convert a TLS error to what a plain socket would raise, or to EPROTO with a hint for the user."""
    if isinstance(error, _RETRY):
        return BlockingIOError()
    if isinstance(error, ssl.SSLCertVerificationError):
        setting = "server_name" if error.verify_code in _NAME_MISMATCH else "ca"
        return OSError(errno.EPROTO, f"TLS: {error.verify_message.rstrip('.')}; check 'tls.{setting}'")
    reason = (error.reason or "").lower().replace("_", " ")
    if not reason or "eof" in reason:
        return OSError(errno.ECONNRESET, "reset")
    certificate_rejected = "certificate" in reason or "unknown ca" in reason
    hint = "check 'tls.cert' and 'tls.key'" if certificate_rejected else "check that the port serves TLS"
    return OSError(errno.EPROTO, f"TLS: {reason}; {hint}")


class TlsClient:
    """The trust roots, client certificate and server name of a query. Equal settings share one object."""

    def __init__(self, context: ssl.SSLContext, server_name: str) -> None:
        self._context, self.server_name = context, server_name

    def wrap(self, sock: socket.socket, host: str) -> TlsSocket:
        """Take over a socket that is not connected yet."""
        name = self.server_name or host
        wrapped = self._context.wrap_socket(sock, server_hostname=name, do_handshake_on_connect=False)
        return cast(TlsSocket, wrapped)


def read_tls(described: Any, protocol: str = "http/1.1") -> TlsClient:
    """Parse ``{"ca", "cert", "key", "server_name", "verify"}``; the first three are PEM. Raises Refused."""
    if not isinstance(described, Mapping):
        raise Refused("'tls' must be a mapping")
    texts = [described.get(field) for field in ("ca", "cert", "key", "server_name")]
    ca, cert, key, server_name = texts
    if not all(text is None or isinstance(text, str) for text in texts):
        raise Refused("'ca', 'cert', 'key' and 'server_name' of 'tls' must be strings")
    if server_name and not (
        server_name.isascii()
        and server_name.isprintable()
        and all(0 < len(label) < 64 for label in server_name.split("."))
    ):
        raise Refused(f"'tls.server_name' is not a valid host name: {server_name!r}")
    verify = described.get("verify") is not False  # on by default
    return _client(_context(ca, cert, key, verify, protocol), server_name or "")


_client = lru_cache(maxsize=4096)(TlsClient)


@lru_cache(maxsize=4096)
def _context(
    ca: str | None, cert: str | None, key: str | None, verify: bool, protocol: str
) -> ssl.SSLContext:
    """Build a client's TLS context from PEM texts, offering ``protocol`` by ALPN. Raises Refused."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.sslsocket_class = TlsSocket
    context.minimum_version = ssl.TLSVersion.TLSv1_2
    context.set_alpn_protocols([protocol])
    if not verify:
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    elif ca is None:
        context.load_default_certs()
    else:
        try:
            context.load_verify_locations(cadata=ca.encode("ascii", "ignore").decode())
        except (ssl.SSLError, ValueError):
            raise Refused("'tls.ca' contains no certificate: use a PEM file") from None
    if cert is not None:
        # OpenSSL loads keys only from files. An anonymous file keeps the key off the disk.
        with open(memfd_create("tls"), "wb", buffering=0) as file:
            file.write(f"{cert}\n{key or ''}\n".encode("ascii", "ignore"))
            try:
                context.load_cert_chain(f"/proc/self/fd/{file.fileno()}", password="")
            except ssl.SSLError:
                raise Refused(
                    "'tls.cert' and 'tls.key' must be a PEM certificate and its unencrypted private key"
                ) from None
    return context
