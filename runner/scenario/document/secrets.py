"""Replaces the secrets in a scenario, its parameters and its overrides by placeholders, before validation.

No model, plan, message or stored file can then contain them. See ``runner.redaction.placeholders``.
"""

from __future__ import annotations

import hashlib
import json
import os
import re
from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from typing import Any
from urllib.parse import unquote

from runner.redaction import IN_LOGS, MIN_LENGTH, names, placeholders, register
from runner.redaction.placeholders import PLACEHOLDER, VALUES, label_of, labels_in, placeholder
from runner.scenario.document import yaml_parser
from runner.scenario.document.chaostoolkit_settings import KEY
from runner.scenario.document.overrides import Assembly
from runner.scenario.document.secret_literals import (
    METADATA,
    Concealer,
    conceal_document,
    interpreted_parameters,
)


def conceal(assembly: Assembly, params: Mapping[str, Any]) -> tuple[dict[str, Any], dict[str, str | None]]:
    """Put placeholders into the assembled document, and register its secrets for redaction.

    Return ``params`` with placeholders, and the scenario's secrets by label. A placeholder that was already
    there gets its value from the parameter of that name or from the environment, or else None.
    """
    document = assembly.document
    if not isinstance(document.data, dict):
        return dict(params), {}
    declared = document.data.get("parameters")
    given = supply(
        params, set(labels_in(document.data)) - set(declared if isinstance(declared, dict) else ())
    )
    document.data, overrides, concealer = conceal_document(document, given)
    VALUES.update(concealer.found)
    values = {**(document.data["parameters"] if isinstance(declared, dict) else {}), **overrides}
    for name, loc in interpreted_parameters(document.data).items():
        if PLACEHOLDER.fullmatch(str(values.get(name))):
            text = f"'${name}' is a secret, which only commands, environments and requests can use"
            assembly.problem(document.where(loc), f"{text}: if it is not secret, rename the parameter")
    sections = {key: value for key, value in document.data.items() if key not in METADATA}
    # Chaos Toolkit receives all parameters, also those that a stored scenario has only recorded.
    recorded = document.data.get("resolved") if "provider" in str(sections) else None
    secrets = {label: placeholders.value_of(label) for label in labels_in([sections, values, recorded])}
    known = {label: value for label, value in secrets.items() if value is not None}
    VALUES.update(known)
    visible = PLACEHOLDER.sub("", str(sections)) if known else ""
    for label, secret in known.items():
        # A value that the scenario also uses openly, such as ``leader``, must stay readable in responses.
        if not re.search(rf"\b{re.escape(secret)}\b", visible):
            _register(label, secret)
    for variable in _toolkit_variables(document.data.get(KEY)):
        _register("", os.environ.get(variable, ""))
    return overrides, secrets


def conceal_preset(text: str, name: str) -> str:
    """Return the text of a preset file, which runs store, with placeholders for its secrets."""
    document = yaml_parser.read(text, name)
    prefix = ("preset", os.path.basename(name).partition(".")[0])
    concealer = Concealer({(*prefix, *loc): word for loc, word in document.scalar_texts.items()})
    data = concealer.section(document.data, prefix)
    if document.problems or not concealer.found:
        return text
    VALUES.update(concealer.found)
    for label, secret in concealer.found.items():
        text = text.replace(secret, placeholder(label))
    # The text keeps its positions for error messages, unless its quoting defeats the replacement.
    return text if yaml_parser.read(text, name).data == data else json.dumps(data, ensure_ascii=False)


def of_presets(plugins: Any) -> dict[str, str | None]:
    """Return the secrets of the presets in a resolved scenario's ``plugins``, and register them."""
    secrets = {label: placeholders.value_of(label) for label in labels_in(plugins)}
    for label, secret in secrets.items():
        _register(label, secret or "")
    return secrets


def _register(label: str, secret: str) -> None:
    if not names.may_be_public_key(label) or label.startswith(KEY):
        register(secret)
        register(unquote(secret))
    elif len(secret) >= MIN_LENGTH:  # a node may report its public key as a fact
        IN_LOGS.add(secret)


def _toolkit_variables(toolkit: Any) -> Iterator[str]:
    """Yield the environment variables from which Chaos Toolkit reads secrets."""
    with suppress(AttributeError, TypeError, KeyError):  # validation reports a malformed section
        for group in toolkit["secrets"].values():
            for source in group.values():
                if isinstance(source, dict) and source.get("type") == "env":
                    yield str(source["key"])


def supply(params: Mapping[str, Any], labels: set[str]) -> dict[str, Any]:
    """Take the parameters that are named after ``labels`` as those secrets' values, and return the others."""
    for name, text in params.items():
        if label_of(name) in labels:
            concealer = Concealer()
            concealer.argument("password", str(text), label_of(name))
            if not PLACEHOLDER.fullmatch(str(text)):
                VALUES[label_of(name)] = concealer.found.get(label_of(name), str(text))
    return {name: text for name, text in params.items() if label_of(name) not in labels}


def conceal_params(params: Mapping[str, str], *, suffix: str = "", keep: bool = True) -> dict[str, str]:
    """Return the values of ``--param`` with placeholders, for storing them or for a command line.

    Call this after loading the scenarios, which tells which other parameters are used as secrets. ``suffix``
    distinguishes the labels of a sweep's values. Without ``keep``, the secrets are forgotten.
    """
    concealer = Concealer()
    concealer.parameters = {name for name in params if label_of(name) in VALUES}

    def is_secret(name: str) -> bool:
        return bool(suffix) or name in concealer.parameters or names.is_secret_name(name)

    concealed = {
        name: concealer.argument(name, text, label_of(name, suffix), is_secret=is_secret(name))
        for name, text in params.items()
    }
    if keep:
        VALUES.update(concealer.found)
    return concealed


def resupplied(
    stored: Mapping[str, str], given: Mapping[str, str], others: Any = ()
) -> tuple[dict[str, str], list[str]]:
    """Return a resumed campaign's parameters with the ``given`` secrets, and the names of any other changes.

    ``others`` has the campaign's further stored settings, which may hold placeholders too.
    """
    params, changed = dict(stored), []
    for name, text in supply(given, set(labels_in([stored, others]))).items():
        if stored.get(name) in (text, Concealer().argument(name, text, label_of(name))):
            params[name] = text
        else:
            changed.append(name)
    return params, changed


def conceal_sets(sets: Mapping[str, str]) -> dict[str, str]:
    """Return the values of ``--set`` with placeholders, for storing them or for a command line."""
    concealed = dict(sets)
    for path, text in sets.items():
        document, loc = yaml_parser.read(text, "--set"), tuple(path.split("."))
        concealer = Concealer({(*loc, *inner): word for inner, word in document.scalar_texts.items()})
        if loc[0] == "parameters" and len(loc) == 2:
            concealed[path] = conceal_params({loc[1]: text})[loc[1]]
        elif (data := concealer.section(document.data, loc)) != document.data:
            concealed[path] = json.dumps(data, ensure_ascii=False)
            VALUES.update(concealer.found)
    return concealed


def conceal_flags(params: Iterable[str], sets: Iterable[str]) -> dict[str, dict[str, str]]:
    """Return the ``NAME=VALUE`` arguments of ``--param`` and ``--set`` as options of an advised command."""
    by_name, by_path = (dict(pair.partition("=")[::2] for pair in pairs) for pairs in (params, sets))
    return {"param": conceal_params(by_name), "set": conceal_params(conceal_sets(by_path))}


def file_hash(content: bytes) -> str:
    """Return the SHA-256 of a scenario or gate file, or of its data with placeholders if it has secrets.

    The hash is published, and would otherwise confirm a guessed password.
    """
    return concealed_hash(content) or hashlib.sha256(content).hexdigest()


def concealed_hash(content: bytes) -> str:
    """Return the SHA-256 of a file's data with placeholders, or an empty string if it has no secrets."""
    document = yaml_parser.read(content, "")
    if not isinstance(document.data, dict):
        return ""
    data, _, concealer = conceal_document(document, {})
    return hashlib.sha256(json.dumps(data).encode()).hexdigest() if concealer.found else ""
