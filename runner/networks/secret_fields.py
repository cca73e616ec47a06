"""The scenario syntax for secrets."""

from __future__ import annotations

import re
from typing import Annotated, Any

from pydantic import BeforeValidator, Field, model_validator

from faults.fields import Values


class SecretFields(Values):
    """A reference to a secret outside the scenario. Set exactly one of ``env`` and ``file``."""

    env: Annotated[str, Field(min_length=1)] | None = None
    """Environment variable that holds the secret."""
    file: Annotated[str, Field(min_length=1)] | None = None
    """Path of the file that holds the secret."""

    @model_validator(mode="after")
    def _check_one_source(self) -> SecretFields:
        if (self.env is None) == (self.file is None):
            raise ValueError("a secret needs exactly one source: write {env: NAME} or {file: PATH}")
        return self


def _as_reference(value: Any) -> Any:
    if not isinstance(value, dict):
        return value
    if len(value) == 1:
        ((source, name),) = value.items()
        if source in ("env", "file") and isinstance(name, str) and name:
            return f"<{source}:{name}>"
    raise ValueError("a secret needs exactly one source: write {env: NAME} or {file: PATH}")


OR_SECRET = BeforeValidator(_as_reference, json_schema_input_type=str | float | bool | SecretFields)
SecretArgument = Annotated[str, OR_SECRET]
"""An argument or a variable's value, or a secret. ``{env: NAME}`` becomes the text ``<env:NAME>``."""
_REFERENCE = re.compile(r"<(env|file):(.+)>", re.DOTALL)


def source_of(argument: str) -> dict[str, str]:
    """Return ``{"env": NAME}`` or ``{"file": PATH}`` if a ``SecretArgument`` is a secret, or else nothing."""
    match = _REFERENCE.fullmatch(argument)
    return {match[1]: match[2]} if match else {}
