"""A pure parser for Alertmanager label matchers, such as ``testnet=alpha, job=~"chain|p2p"``."""

from __future__ import annotations

import re
from dataclasses import dataclass

from runner.exporters.exporter import BadTarget

MATCHER = re.compile(
    r'\s*(?P<name>[A-Za-z_]\w*)\s*(?P<how>=~|!~|!=|=)\s*(?:"(?P<quoted>(?:[^"\\]|\\.)*)"|(?P<bare>[^\s,"]*))'
    r"(?=[\s,]|$)",
    re.ASCII | re.DOTALL,
)
RE2_SYNTAX_ERRORS = ("missing )", "unbalanced parenthesis", "unterminated character set", "nothing to repeat")
"""Python regex errors that also mean the pattern is invalid in Alertmanager's RE2 syntax."""


@dataclass(frozen=True)
class Matcher:
    """A condition on a label; ``operator`` is ``=``, ``!=``, ``=~`` or ``!~``."""

    name: str
    operator: str
    value: str

    def to_json(self) -> dict[str, object]:
        """Return the matcher in the format of Alertmanager's API v2."""
        return {
            "name": self.name,
            "value": self.value,
            "isRegex": "~" in self.operator,
            "isEqual": "!" not in self.operator,
        }


def matchers(text: str) -> tuple[Matcher, ...]:
    """Parse matchers separated by commas or spaces. Raises BadTarget."""
    parsed, position = [], 0
    # Skip the separators before each matcher.
    while rest := text[position:].lstrip(" \t\n,"):
        position = len(text) - len(rest)
        match = MATCHER.match(text, position)
        if not match:
            raise BadTarget(
                f"invalid label matcher '{rest}': expected LABEL=VALUE, or LABEL=~\"REGULAR EXPRESSION\""
            )
        parsed.append(_validate(Matcher(match["name"], match["how"], _value(match))))
        position = match.end()
    if not any(_requires_label(matcher) for matcher in parsed):
        raise BadTarget(
            "add a label matcher that selects the tested network's alerts, such as testnet=alpha: "
            "a broader silence would hide unrelated alerts"
        )
    return tuple(parsed)


def _value(match: re.Match[str]) -> str:
    r"""Unescape ``\n``, ``\"`` and ``\\`` if quoted; like Alertmanager, keep other backslashes."""
    if match["quoted"] is None:
        return match["bare"]
    return re.sub(r'\\([n"\\])', lambda m: "\n" if m[1] == "n" else m[1], match["quoted"])


def _validate(matcher: Matcher) -> Matcher:
    """Return the matcher, or raise BadTarget if its regular expression is invalid.

    Alertmanager uses RE2, which accepts some syntax that Python rejects, so only errors common to both count.
    """
    if "~" in matcher.operator:
        try:
            re.compile(matcher.value)
        except re.error as error:
            if error.msg.startswith(RE2_SYNTAX_ERRORS):
                raise BadTarget(f"invalid regular expression '{matcher.value}': {error.msg}") from None
    return matcher


def _requires_label(matcher: Matcher) -> bool:
    """Return whether this is a positive matcher that requires the label to be present."""
    # Alertmanager treats a missing label as an empty one.
    if matcher.operator == "=":
        return matcher.value != ""
    if matcher.operator != "=~":
        return False
    try:
        return not re.fullmatch(matcher.value, "")
    except re.error:  # RE2 accepts some syntax that Python rejects
        return True
