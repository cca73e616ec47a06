"""Quantities that the user's own Python functions compute from each trial."""

from __future__ import annotations

import inspect
import math
import runpy
import sys
import traceback
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import contextmanager, redirect_stdout
from numbers import Real
from pathlib import Path
from typing import Any

from runner.api.errors import InputError
from runner.api.stored_run import Run
from runner.campaigns.sweeps.measurements import Measurement
from runner.reports.quantities import QUANTITIES
from runner.scenario.problems import nearest_or_all


class OwnQuantity:
    """A function of a run and perhaps its ``control``, or ``FILE.py:FUNCTION``. Raises InputError."""

    def __init__(self, function: str | Callable[..., Any]) -> None:
        if isinstance(function, str):
            file, _, self.name = function.rpartition(":")
            self._function = _load(file or function, self.name if file else "")
        else:
            self._function, self.name = function, getattr(function, "__name__", "quantity")
        if self.name in QUANTITIES:
            raise InputError(f"the function '{self.name}' has the name of a built-in quantity: rename it")
        try:
            signature = inspect.signature(self._function)
            self.needs_control = "control" in signature.parameters
            signature.bind(None, **({"control": None} if self.needs_control else {}))
        except TypeError, ValueError:
            raise InputError(f"the function '{self.name}' must take (run) or (run, control)") from None

    def measure(self, folder: Path, control: Path | None) -> list[Measurement]:
        """Call the function for a trial, and return its values. Raises InputError."""
        if self.needs_control and control is None:
            return []
        options = {"control": Run(control.absolute())} if control and self.needs_control else {}
        file = getattr(getattr(self._function, "__code__", None), "co_filename", "")
        with _user_code(file, f"'{self.name}' failed for {folder}"):
            result = self._function(Run(folder.absolute()), **options)
            is_series = isinstance(result, Iterable) and not isinstance(result, str | bytes | Mapping)
            values = list(result) if is_series else [result]
        numbers = []
        for value in values:
            number = value.item() if hasattr(value, "item") and not getattr(value, "ndim", 0) else value
            if number is not None and (not isinstance(number, Real) or float(number) == -math.inf):
                raise InputError(
                    f"'{self.name}' returned {value!r:.60} for {folder}: return a number, several, or None"
                )
            if number is not None and not math.isnan(number):
                numbers.append(Measurement(float(number)))
        return numbers


def _load(file: str, name: str) -> Callable[..., Any]:
    path = Path(file).expanduser()
    if not path.is_file():
        raise InputError(f"{file}: there is no such file; a quantity of your own is FILE.py:FUNCTION")
    with _user_code(str(path), "the file cannot be loaded"):
        names = runpy.run_path(str(path))
    if not callable(function := names.get(name)):
        hint = nearest_or_all(name, [key for key, value in names.items() if inspect.isfunction(value)])
        raise InputError(f"{file}: there is no function '{name}'{hint}; write FILE.py:FUNCTION")
    return function  # type: ignore[no-any-return]


@contextmanager
def _user_code(file: str, failure: str) -> Iterator[None]:
    """Keep the code's output out of a table or JSON, and report an exception with its line in ``file``."""
    try:
        with redirect_stdout(sys.stderr):
            yield
    except (Exception, SystemExit) as error:
        lines = [
            frame.lineno for frame in traceback.extract_tb(error.__traceback__) if frame.filename == file
        ]
        position = f"{file}:{lines[-1]}: " if lines else ""
        raise InputError(f"{position}{failure}: {type(error).__name__}: {error}") from error
