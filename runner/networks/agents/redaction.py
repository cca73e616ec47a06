"""Redacts the messages of agents: all text from nodes, their logs and workload clients enters here."""

from __future__ import annotations

import json
from typing import Any

from faults.agent.protocol.excerpt import CUT, END
from runner.redaction import IN_LOGS, REGISTRY

_MARKS = (json.dumps(CUT)[1:-1].encode(), CUT.encode())
_DOCUMENTS = frozenset({"body", "bodies"})
"""Fields with responses that are parsed later."""
_MESSAGES = frozenset({"why", "text", "last", "last_words", "error", "ids"})
_ERRORS = frozenset({"why", "last_words", "error"})
"""Messages from which no fact is read, so a deployment's secrets can be masked too."""
_REASONS = frozenset({"refused", "unknown", "unsent"})
"""Fields whose keys are messages."""
_VERBATIM = frozenset({"pattern", "out", "argv", "env", "octets", "post"})
"""Fields that the runner uses as input for later requests."""


def parse(line: bytes) -> Any:
    """Parse an agent's JSON message, and redact its secrets. Raises ValueError, RecursionError.

    An agent marks where a long text must be truncated, which is done here, after redaction. If no secret is
    registered and the line has no such marker, the message is returned as it is.
    """
    message = json.loads(line)
    needs_redaction = bool(REGISTRY or IN_LOGS) or any(mark in line for mark in _MARKS)
    return _redacted(message, field="") if needs_redaction else message


def _redacted(value: Any, field: str) -> Any:
    """Return a copy of a JSON value with the secrets masked in all its strings and keys.

    ``field`` is the key under which the value is stored, and tells what kind of text it is. The value of a
    field in ``_VERBATIM`` stays unchanged, because the runner uses it in later requests. A field in
    ``_DOCUMENTS`` holds a node's response, which is parsed later. All other text is a message or an
    identifier.
    """
    if field in _VERBATIM:
        return value
    if isinstance(value, str):
        value = IN_LOGS.text(value) if field in _ERRORS else value
        return REGISTRY.document(value) if field in _DOCUMENTS else _redact_string(value, field in _MESSAGES)
    if isinstance(value, list):
        return [_redacted(item, field) for item in value]
    if not isinstance(value, dict):
        return value
    result: dict[str, Any] = {}
    for key, item in value.items():
        unique_key = redacted_key = _redact_string(
            IN_LOGS.text(key) if field in _REASONS else key, is_message=field in _REASONS
        )
        # Keys that differed only in the removed text get a number, so that no value is overwritten.
        copies = 1
        while unique_key in result:
            copies += 1
            unique_key = f"{redacted_key} ({copies})"
        # Everything inside a response document is redacted as part of that document.
        result[unique_key] = _redacted(item, field if field in _DOCUMENTS else key)
    return result


def _redact_string(text: str, is_message: bool) -> str:
    """Mask the secrets in a string, which is either a message or an identifier such as a node's name.

    A string is a message if ``is_message`` or if it has a space. Identifiers must stay recognizable, so only
    whole secrets are masked in them, and an absolute path is left unchanged.

    An agent may have marked where a long text is to be truncated. That is done here too.
    """
    if CUT in text:
        # The part between ``CUT`` and ``END`` is dropped. The agent sent it only so that a secret that spans
        # the cut is recognized.
        kept, _, rest = text.partition(CUT)
        lookahead, _, rest = rest.partition(END)
        return REGISTRY.text(kept + lookahead, limit=len(kept)) + _redact_string(rest, is_message=True)
    if text.startswith("/") and not is_message:
        return text
    if is_message or " " in text:
        return REGISTRY.text(text)
    # A node's name may be part of a secret URL, and must still identify the node.
    return REGISTRY.name(text, fragments=False)
