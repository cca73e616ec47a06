"""Decides from its name and value whether a parameter, variable, header or option is a secret."""

from __future__ import annotations

import re

_WORD = re.compile(r"[A-Z]+(?![a-z])|[A-Z]?[a-z]+")
_WORD_LENGTH = 12
"""Ordinary words and numbers are shorter."""
_SECRET = re.compile(
    r"(password|passwd|passphrase|mnemonic)s?(_|$)|(secret|credential)s?$"
    r"|(^|_|require|rpc|store|key|db|user)(pass|pw|pwd)$"
    r"|(api|access|private|priv|secret|signing|encryption|master|licen[cs]e)_?keys?$"
    r"|(api|access|auth|bearer|session|refresh)_?tokens?$"
    r"|(^|_)(authorization|cookie|masterauth|seed_?phrase)$"
)
_AMBIGUOUS = re.compile(r"(key|token|jwt|auth|login)s?$|secret|credential")
_ENCODINGS = frozenset({"hex", "base", "b", "value"})
"""Words that may end a secret's name: ``private_key_hex``, ``token_base64``."""
_ATTRIBUTES = frozenset(
    """file files path dir directory folder name names id ids ref count length len size bits ttl timeout
    interval type kind mode method policy provider backend store manager engine enabled required env stdin url
    uri host port namespace format encryption algorithm version""".split()  # noqa: SIM905
)
"""Last words of a name that describes a secret without holding it: ``password_file``."""
_QUALIFIERS = frozenset({"public", "pub", "pubkey", "publickey", "existing", "pull", "no", "allow", "use"})
_PATH = re.compile(
    r"(\.{1,2}|~|\$[a-z{][^/]*)/.*|/[a-z0-9_.-]+(/[\w.-]+)*/?|[a-z_.-]+(/[a-z0-9_.-]+)+"
    r"|[\w./-]+\.(json|pem|key|txt|hex|crt|ya?ml|toml|env|jwt)"
)
_SWITCH = re.compile(r"true|false|yes|no|on|off|none|null|\d{1,3}|\*\*\*|", re.IGNORECASE)
_PUBLIC = re.compile(r"[\d._]+([eE]\d+)? ?[a-zA-Z%]{0,8}|0x[0-9a-fA-F]{40}")
"""An amount, such as ``1000uatom``, or an EVM address."""


def _words(name: str) -> list[str]:
    words = [word.lower() for word in _WORD.findall(name)]
    while len(words) > 1 and words[-1] in _ENCODINGS:
        words.pop()
    return [] if not words or words[-1] in _ATTRIBUTES or _QUALIFIERS.intersection(words) else words


def is_secret_name(name: str) -> bool:
    """Return whether the name alone marks a secret: ``password`` and ``API_KEY`` do, ``key`` does not."""
    return bool(_SECRET.search("_".join(_words(name))))


def may_be_public_key(name: str) -> bool:
    """Return whether a name such as ``validator_key`` leaves open which half of a key pair it holds."""
    return "".join(_words(name)).endswith(("key", "keys")) and not is_secret_name(name)


def may_name_secret(name: str) -> bool:
    """Return whether the name marks a secret, at least for some values."""
    return is_secret_name(name) or bool(_AMBIGUOUS.search("_".join(_words(name))))


def is_secret(name: str, value: str) -> bool:
    """Return whether a named value is a secret. A path, a switch or a small number never is.

    A name that only ends in ``key`` or ``token`` also needs a value that looks like a credential.
    """
    if _SWITCH.fullmatch(value) or _PATH.fullmatch(value):
        return False
    if is_secret_name(name):
        return True
    if may_be_public_key(name) and len(value) < _WORD_LENGTH:  # such as ``ed25519``
        return False
    return may_name_secret(name) and is_distinctive(value) and not _PUBLIC.fullmatch(value)


def is_distinctive(value: str) -> bool:
    """Return whether a value is unlikely to occur by chance, as a word or a number does."""
    is_mixed = bool(re.search("[a-zA-Z]", value) and re.search("[0-9]", value))
    return len(value) >= (6 if is_mixed else _WORD_LENGTH)
