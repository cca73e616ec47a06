"""Reduces the message of a log line to its kind, which is the same on all nodes and in all trials. No I/O."""

from __future__ import annotations

import re

MAX_CHARS = 80
MESSAGE_CHARS = 300
"""Only this much of a message is examined."""
NO_MESSAGE = "(no message)"
_MIN_WORDS = 3
"""A shorter text before a cause or a field says too little to stand for the line."""
_WORD = re.compile(r"[^\W\d_]{2,}")
_COMPONENT = re.compile(r"^[\w./-]+: +(?=\W*[^\W\d][^\s\d]* )")
_CAUSE_BEGINS = re.compile(r"(?=: | \()")
_FIELD = re.compile(r'(?<![^\s(,])[\w.-]+=(?:"(?:[^"\\]|\\.)*"?|\S*)')
_FIELDS_BEGIN = re.compile(r"[\s(,]+[\w.-]+=|\s\{\"|\s\s|\t")
_QUOTED = re.compile(r""""(?:[^"\\]|\\.)*"?|(?<!\w)'[^']*'(?!\w)|`[^`]*`""")
_STRUCTURE = re.compile(r"\{[^{}]*\}|\[[^\[\]]*\]")
_MAX_NESTING = 4
_VARIABLE = re.compile(
    r"(?<![^\s(])(?!p2p\b)(?:"
    r"[^\s()]*(?:[\d#@]|://)[^\s()]*"  # numbers, times, addresses, and most hashes and names
    r"|[a-f]{6,}(?:(?:\.\.|…)[a-f]+)?(?!\w)|[\w+/=-]{32,}"  # hashes without a digit
    r"|\.{0,2}/[^\s/]+/[^\s()]*)"  # paths
)
_SEQUENCE = re.compile(r"\(#\)|#(?:[\s,;|/-]*#|\s(?:[nuµm]?s|[kmgt]?i?b)\b)+")


def kind_of(message: str) -> str:
    """Return a message in lower case, with ``#`` for its variable parts, and without its fields and cause.

    A cause after a colon or in parentheses is left out, as a structured logger would put it into a field. So
    ``Dial of 10.0.0.2:80 failed: timeout`` and ``dial of n3 failed  err=EOF`` are both ``dial of # failed``.
    """
    text = _COMPONENT.sub("", message[:MESSAGE_CHARS].strip().partition("\n")[0].lower())
    fields = _FIELDS_BEGIN.search(text)
    if fields and len(_WORD.findall(text, 0, fields.start())) >= _MIN_WORDS - 1:
        text = text[: fields.start()]
    text = _QUOTED.sub("#", _FIELD.sub("", text))
    for _ in range(_MAX_NESTING):
        text = _STRUCTURE.sub(" # ", text)
    text = re.split(r"[{\[]", text, maxsplit=1)[0]  # a structure that is cut off, or nested too deeply
    kind = ""
    for clause in _CAUSE_BEGINS.split(text):
        kind += _VARIABLE.sub("#", clause)
        if len(_WORD.findall(kind)) >= _MIN_WORDS:
            break
    kind = " ".join("".join(char if char.isprintable() else " " for char in kind).split())
    kind = _SEQUENCE.sub("#", _SEQUENCE.sub("#", kind))
    if len(kind) > MAX_CHARS:
        kind = kind[: MAX_CHARS + 1].rpartition(" ")[0] or kind[:MAX_CHARS]
    return kind.strip(" #:;,.!-") or NO_MESSAGE
