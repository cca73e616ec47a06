"""Reads the secrets that the commands and environments of nodes refer to."""

from __future__ import annotations

import os
from collections.abc import Callable
from pathlib import Path

from runner import input_files
from runner.networks.base import NetworkError
from runner.networks.secret_fields import source_of
from runner.redaction import register
from runner.redaction.placeholders import VALUES, label_of, placeholder


def expand(argument: str, substitute: Callable[[str], str], folder: Path) -> str:
    """Expand an argument's variables or, if it refers to a secret, read that and return its placeholder.

    ``folder`` is the base of relative paths. Raises NetworkError and UnknownVariable.
    """
    source = source_of(argument)
    if not source:
        return substitute(argument)
    if "env" in source:
        name = source["env"]
        if name not in os.environ:
            raise NetworkError(f"the network needs the environment variable {name}, which is not set")
        secret = os.environ[name].strip()
    else:
        name = substitute(source["file"])
        try:
            secret = input_files.read_credential(folder / name)
        except OSError as error:
            raise NetworkError(f"the secret {folder / name} cannot be read: {error.strerror}") from None
    label = label_of(*source, name)
    while VALUES.setdefault(label, secret) != secret:  # two names can have one label
        label += "_"
    register(secret)
    return placeholder(label)
