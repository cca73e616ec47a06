"""The scenario syntax for secrets."""

from __future__ import annotations

from typing import Annotated

from pydantic import Field, model_validator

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
