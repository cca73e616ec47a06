"""Removes credentials from text that comes from outside: nodes, servers and external programs.

Code that reads a credential calls ``register``. Code that receives outside text calls ``redact``, before it
truncates the text. The registry is process-wide, because a credential sent to one server can return by any
path.
"""

from __future__ import annotations

from base64 import b64encode

from runner.redaction.redactor import MASK, Redactor

__all__ = ["IN_LOGS", "MASK", "REGISTRY", "Redactor", "redact", "redact_log", "register"]

MIN_LENGTH = 4
"""Shorter credentials occur in ordinary text, where masking them would only reveal them."""

REGISTRY = Redactor()
IN_LOGS = Redactor()
"""A deployment's secrets. They may hold hashes and peer IDs, so masking responses would change facts."""


def register(secret: str) -> str:
    """Redact ``secret`` from now on, and return it.

    The last part of ``user:password`` or ``Scheme token`` is also a secret by itself.
    """
    # The whole secret, the part after the first colon, and the part after the first space.
    parts = [secret, secret.partition(":")[2], secret.partition(" ")[2]]
    if ":" in secret:  # a login is sent in base64, which a server may encode once more
        parts.append(b64encode(secret.encode(errors="replace")).decode())
    REGISTRY.add([part for part in parts if len(part.strip()) >= MIN_LENGTH])
    return secret


def redact(text: str) -> str:
    """Return ``text`` with every registered credential replaced by ``***``."""
    return REGISTRY.text(text)


def redact_log(text: str) -> str:
    """Like ``redact``, and also mask a deployment's secrets."""
    return IN_LOGS.log(REGISTRY.log(text))
