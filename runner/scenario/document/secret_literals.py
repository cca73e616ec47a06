"""Finds the secrets that are written into a document, and replaces them by placeholders. It is pure."""

from __future__ import annotations

import json
import re
from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from runner.redaction import MASK, names
from runner.redaction.placeholders import PLACEHOLDER, label_of, placeholder
from runner.scenario.document import yaml_parser
from runner.scenario.document.chaostoolkit_settings import KEY, is_toolkit_syntax
from runner.scenario.document.parameters import format_scalar
from runner.scenario.problems import Loc

_COMMANDS = frozenset({"run", "command", "program", "up", "down", "arguments"})
_NAMED_VALUES = frozenset({"env", "headers", "set", "configuration"})
_PAYLOADS = frozenset({"post", "params", "arguments"})
_PASSED_ON = _COMMANDS | _NAMED_VALUES | _PAYLOADS | {"http", "prometheus", "body", "each", "deploy"}
"""Keys whose text Seatrial passes to a node or a tool without interpreting it."""
_CREDENTIALS = frozenset({"login", "token"})
METADATA = frozenset({"parameters", "sweep", "resolved"})
_EMBEDDED = re.compile(
    r"://[^/\s:@<]*:(?P<password>[^/\s,]+)@|(?:https?|wss?|nats|tls)://(?P<token>[^/\s:@]+)@"
    r"|(?:http|ws)s?://[^/\s@]+(?:/ws)?/v[23]/(?P<apikey>(?!0x)(?=[\w-]*\d)[\w-]{20,})(?![\w/-])"
    r"|(?<![\w.-])[\w.-]+:(?P<dsn>[^\s@]+)@(?=(?:tcp|unix)\()"
    r"""|(?<![\w.-])(?P<name>[\w.-]+)(?:=|"\s*:\s*(?="))"""
    r"""(?P<value>"[^"]*"|'[^']*'|(?![a-z]+://)[^\s&;,"']+)"""
    r"""|(?<!\S)(?P<option>--[\w.-]+) +(?P<argument>"[^"]*"|'[^']*'|[^\s"'-][^\s;"']*)"""
    r"|(?i:(?P<header>authorization|x-[\w-]+): +(?P<field>[^\"'\n]+))"
)
"""A URL's user information or hosted-RPC key, a Go DSN, ``NAME=VALUE``, a JSON member, an option of a script,
or an HTTP header."""
_USER_NAME = re.compile(r"(?i)(?:.*[_-])?user(?:name)?|-u")
_LOGIN = re.compile(r"([A-Za-z][\w.-]*:)(\S+)")
_VARIABLE = re.compile(r"\$\$|(\$(?:\{[^}]*\}|\([^)]*\)|[a-z][a-z0-9_.-]*))")
_REFERENCE = re.compile(r"(?:(?:Bearer|Basic) )?\$\{?([a-z][a-z0-9_-]*)\}?")


class Concealer:
    """Collects the secrets that it replaces."""

    def __init__(self, scalar_texts: Mapping[Loc, str] | None = None) -> None:
        self.found: dict[str, str] = {}
        """Label → secret."""
        self.parameters: set[str] = set()
        """The parameters that are used as a secret, as in ``PASSWORD: $word``."""
        self._scalar_texts = scalar_texts or {}

    def section(self, value: Any, loc: Loc, *, is_toolkit: bool = False) -> Any:
        """Return a part of a document with placeholders for its literal secrets."""
        if loc in (("accept",), ("network", "accept")):  # it quotes a decision, and must equal that text
            return value
        is_toolkit = is_toolkit or (bool(loc) and is_toolkit_syntax(loc, value))
        if isinstance(value, dict):
            if loc[:2] == (KEY, "secrets") and value.get("type") in ("env", "vault"):  # a reference
                return {k: self.section(v, (*loc, k)) if k == "default" else v for k, v in value.items()}
            return {key: self.section(v, (*loc, key), is_toolkit=is_toolkit) for key, v in value.items()}
        if isinstance(value, list):
            return [
                self._scalar(item, (*loc, index), _option(value, index, item, loc), is_toolkit)
                if not isinstance(item, dict | list)
                else self.section(item, (*loc, index), is_toolkit=is_toolkit)
                for index, item in enumerate(value)
            ]
        return self._scalar(value, loc, _name_at(loc), is_toolkit)

    def _scalar(self, value: Any, loc: Loc, name: str, is_toolkit: bool) -> Any:
        if value is None or isinstance(value, bool):
            return value
        text = value if isinstance(value, str) else self._scalar_texts.get(loc) or format_scalar(value)
        path = loc[1:] if loc[:1] == ("network",) else loc
        label = label_of(*path, name if name.startswith("-") else "")
        if loc[:2] == (KEY, "secrets"):
            return value if text in ("", MASK) else self._hide(text, label)
        concealed = self.text(text, name, label, is_escaped=not is_toolkit, is_command=is_opaque(loc))
        return value if concealed == text else concealed

    def text(self, text: str, name: str, label: str, *, is_escaped: bool, is_command: bool = True) -> str:
        """Conceal a text that ``name`` marks as a secret, or else the secrets within it."""
        if name and (concealed := self._named(text, name, label, is_escaped)) != text:
            return concealed
        option, _, value = text.partition("=")
        if is_command and re.fullmatch(r"--?[\w.-]+", option) and names.is_secret(option, value):
            return f"{option}={self._named(value, option, label_of(label, option), is_escaped)}"

        def conceal_match(match: re.Match[str]) -> str:
            part = match.lastgroup or ""
            key = match["name"] or match["option"] or match["header"] or ""
            if key and not (is_command or text[match.start() - 1 : match.start()] in ("?", "&")):
                return match[0]
            secret = match[part].strip("\"'")
            is_shell_variable = key and secret.startswith("$$")
            if is_shell_variable or (part == "argument" and not _is_option_secret(key, secret)):
                new = secret
            else:
                new = self._named(secret, key or "password", label_of(label, key or part), is_escaped)
            if new == secret and key:  # the value may be a URL, or another assignment
                new = _EMBEDDED.sub(conceal_match, secret)
            return match[0][: match.start(part) - match.start()] + (
                match.string[match.start(part) : match.end()].replace(secret, new, 1)
            )

        return _EMBEDDED.sub(conceal_match, text)

    def _named(self, text: str, name: str, label: str, is_escaped: bool) -> str:
        """Conceal a value if it is a secret, apart from the variables in it."""
        login = _USER_NAME.fullmatch(name) and _LOGIN.fullmatch(text)
        if login and (names.is_distinctive(login[2]) or "$" in login[2]):  # not ``postgres:postgres``
            return login[1] + self._named(login[2], "password", label, is_escaped)
        if reference := _REFERENCE.fullmatch(text):
            if names.is_secret_name(name):
                self.parameters.add(reference[1])
            return text
        if not names.is_secret(name, text) or PLACEHOLDER.search(text):
            return text
        variables = [match for match in _VARIABLE.finditer(text) if match[1]]
        if not is_escaped:  # Chaos Toolkit knows only ``${name}``
            variables = [match for match in variables if match[1].startswith("${")]
        if not variables:
            return self._hide(text.replace("$$", "$") if is_escaped else text, label)
        pieces, start = [], 0
        for end, variable in [*((match.start(), match[0]) for match in variables), (len(text), "")]:
            literal = text[start:end]
            is_hidden = names.is_distinctive(literal)
            pieces += [self._hide(literal.replace("$$", "$"), label) if is_hidden else literal, variable]
            start = end + len(variable)
        return "".join(pieces)

    def _hide(self, secret: str, label: str) -> str:
        if PLACEHOLDER.fullmatch(secret):
            return secret
        unique, number = label, 1
        while self.found.setdefault(unique, secret) != secret:
            number += 1
            unique = f"{label}_{number}"
        return placeholder(unique)

    def parameter(self, name: str, value: Any, label: str, *, is_secret: bool, text: str = "") -> Any:
        """Conceal a parameter's value, written as ``text``: as a whole, or else the secrets within it."""
        if isinstance(value, list):
            return [
                self.parameter(name, item, label_of(label, number), is_secret=is_secret)
                for number, item in enumerate(value, 1)
            ]
        if isinstance(value, dict):  # the labelled values of a sweep
            return self.section(value, (label,))
        if value is None or isinstance(value, bool):
            return value
        text = value if isinstance(value, str) else text or format_scalar(value)
        if is_secret and names.is_secret("password" if name in self.parameters else name, text):
            return text if PLACEHOLDER.search(text) else self._hide(text.replace("$$", "$"), label)
        return self.text(text, "", label, is_escaped=True) if isinstance(value, str) else value

    def argument(self, name: str, text: str, label: str, *, is_secret: bool = True) -> str:
        """Conceal the text of ``--param``. A secret need not be valid YAML, but may be quoted."""
        parsed = yaml_parser.read(text, "--param")
        is_list = isinstance(parsed.data, list) and name.endswith("s")
        is_parsed = not parsed.problems and (is_list or text.startswith(("'", '"')))
        value = parsed.data if is_parsed else text
        concealed = self.parameter(name, value, label, is_secret=is_secret)
        if concealed == value:
            return text
        return json.dumps(concealed, ensure_ascii=False) if is_parsed else str(concealed)


def _name_at(loc: Loc) -> str:
    """Return the name of the variable, header, chart value or payload field at ``loc``, if it is one."""
    if len(loc) < 2 or "facts" in loc:
        return ""
    if loc[-2] in _NAMED_VALUES or (loc[-1] in _CREDENTIALS and _PAYLOADS.isdisjoint(loc)):
        return str(loc[-1])
    # In a payload, ``key`` and ``token`` are usually data.
    is_data = not (_PAYLOADS | _NAMED_VALUES).isdisjoint(loc[:-1])
    return str(loc[-1]) if is_data and names.is_secret_name(str(loc[-1])) else ""


def _option(arguments: Sequence[Any], index: int, value: Any, loc: Loc) -> str:
    """Return the option of a command whose secret value is the argument at ``index``, if any."""
    option = str(arguments[index - 1]) if index and loc and loc[-1] in _COMMANDS else ""
    is_value = re.fullmatch(r"--?[\w.-]+", option) and not str(value).startswith("-")
    return option if is_value and _is_option_secret(option, str(value)) else ""


def _is_option_secret(option: str, value: str) -> bool:
    """Return whether the word after an option can be a secret. That of ``--auth-token simple`` is a mode."""
    return "pass" in option or "$" in value or names.is_distinctive(value)


def is_opaque(loc: Loc) -> bool:
    """Return whether the text at ``loc`` is only passed on or displayed, so a placeholder can stand in it."""
    if loc[:1] in (("about",), (KEY,)) or "provider" in loc:
        return True
    return not (_PASSED_ON | _CREDENTIALS).isdisjoint(loc) and "facts" not in loc


def _strings(value: Any, loc: Loc) -> Iterator[tuple[Loc, str]]:
    if isinstance(value, str):
        yield loc, value
    elif isinstance(value, dict | list):
        for key, child in value.items() if isinstance(value, dict) else enumerate(value):
            if loc or key not in METADATA:
                yield from _strings(child, (*loc, key))


def interpreted_parameters(data: Mapping[str, Any]) -> dict[str, Loc]:
    """Return the names that ``$name`` uses where Seatrial itself needs the value, each with such a place."""
    return {
        name: loc
        for loc, text in _strings(data, ())
        if "$" in text and not is_opaque(loc)
        for name in re.findall(r"\$\{?([a-z][a-z0-9_-]*)", text.replace("$$", ""))
    }


def conceal_document(
    document: yaml_parser.Document, params: Mapping[str, Any]
) -> tuple[dict[str, Any], dict[str, Any], Concealer]:
    """Return a document's data and its parameter overrides with placeholders, and the secrets."""
    concealer, original = Concealer(document.scalar_texts), document.data
    data = {k: v if k in METADATA else concealer.section(v, (k,)) for k, v in original.items()}
    interpreted = interpreted_parameters(data)

    def is_secret(name: str) -> bool:
        return names.is_secret_name(name) or name not in interpreted

    overrides = {
        name: concealer.argument(name, value, label_of(name), is_secret=is_secret(name))
        if isinstance(value, str)
        else concealer.parameter(name, value, label_of(name), is_secret=is_secret(name))
        for name, value in params.items()
    }
    for section in ("parameters", "sweep"):
        if isinstance(values := data.get(section), dict):
            data[section] = values = dict(values)
            for name, value in values.items():
                is_used = section == "parameters" and name not in params
                label = label_of(name) if is_used else label_of(section, name)
                text = document.scalar_texts.get((section, name), "")
                values[name] = concealer.parameter(name, value, label, is_secret=is_secret(name), text=text)
    if isinstance(origin := data.get("resolved"), dict) and isinstance(origin.get("parameters"), dict):
        recorded = {  # earlier releases stored the values
            name: concealer.parameter(name, value, label_of(name), is_secret=names.is_secret_name(name))
            for name, value in origin["parameters"].items()
        }
        data["resolved"] = {**origin, "parameters": recorded}
    # A secret that is repeated without its name, as in ``[redis-cli, -a, SECRET]``.
    for label, secret in sorted(concealer.found.items(), key=lambda item: -len(item[1])):
        if names.is_distinctive(secret):
            data = _replaced(data, (), secret.replace("$", "$$"), placeholder(label))
    return data, overrides, concealer


def _replaced(value: Any, loc: Loc, secret: str, new: str) -> Any:
    if isinstance(value, dict):
        return {key: _replaced(child, (*loc, key), secret, new) for key, child in value.items()}
    if isinstance(value, list):
        return [_replaced(child, (*loc, index), secret, new) for index, child in enumerate(value)]
    is_program = loc[-1] == 0 and loc[-2] in _COMMANDS
    if is_program or not (isinstance(value, str) and secret in value and is_opaque(loc)):
        return value
    # Placeholders, variables and file names stay intact.
    pattern = rf"{PLACEHOLDER.pattern}|\$[\w{{]+|(?<!/)(?P<secret>{re.escape(secret)})(?!/|\.\w)"
    return re.sub(pattern, lambda match: new if match["secret"] else match[0], value)
