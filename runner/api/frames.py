"""Converts tables to pandas. Importing this module requires the ``pandas`` extra."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from datetime import datetime
from typing import Any

from runner.api.errors import MissingExtraError
from runner.tables.facts import RESPONDS, FactTable

try:
    import numpy as np
    import pandas as pd
except ImportError as error:
    raise MissingExtraError(
        "tables need pandas: install it, or Seatrial's extra 'seatrial[pandas]'"
    ) from error

_MAX_EXACT_FLOAT = 2**53


def frame(columns: Sequence[str], rows: Sequence[Sequence[Any]], dtypes: Mapping[str, str]) -> pd.DataFrame:
    """Build a frame. ``dtypes`` covers the columns whose type cannot be inferred if they are empty."""
    return pd.DataFrame(list(rows), columns=list(columns)).astype(dict(dtypes))


def timestamps(origin: datetime | None, seconds: Any) -> Any:
    """Return the time that is ``seconds`` after ``origin``, for a number or for many."""
    return pd.DatetimeIndex([origin], tz="UTC")[0] + pd.to_timedelta(
        np.round(np.multiply(seconds, 1e6)), unit="us"
    )


def fact_frame(table: FactTable) -> pd.DataFrame:
    """Expand a compact table of facts into a frame with one row per sample and node.

    ``table.states`` has the distinct node states, by column. ``table.codes`` has each row's index into them.
    """
    codes, node_count = np.asarray(table.codes, dtype=np.intp), len(table.nodes)
    columns: dict[str, Any] = {
        "time_s": np.repeat(table.times_s, node_count),
        "node": pd.Categorical.from_codes(
            np.tile(np.arange(node_count), len(table.times_s)), pd.Index(table.nodes)
        ),
    }
    for name, values in table.states.items():
        dtype = "boolean" if name == RESPONDS else _dtype(values)
        columns[name] = pd.Series(values, dtype=dtype).take(codes).reset_index(drop=True)
    return pd.DataFrame(columns, copy=False)


def _dtype(values: list[Any]) -> str:
    """Return the pandas dtype for a column's values, ignoring None.

    Numbers become floats, which every plotting library accepts, unless an integer would lose digits.
    """
    kinds = set(map(type, values)) - {type(None)}
    if kinds == {bool}:
        return "boolean"
    if not kinds <= {int, float}:
        return "object"
    magnitudes = (abs(value) for value in values if value)
    is_exact = int not in kinds or max(magnitudes, default=0) <= _MAX_EXACT_FLOAT
    return "float64" if is_exact else "object"
