"""Field types that storage faults share."""

from __future__ import annotations

from typing import Annotated

from pydantic import AfterValidator, Field


def _require_relative(pattern: str) -> str:
    if pattern.startswith(("/", "$data")) or ".." in pattern.split("/"):
        raise ValueError(
            "'files' must be relative to the node's data folder: write a pattern such as '*.wal'"
        )
    return pattern


FilesField = Annotated[str, Field(min_length=1, max_length=255), AfterValidator(_require_relative)]
OrdinalField = Annotated[int, Field(strict=True, ge=1)]
