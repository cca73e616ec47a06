"""Restores the released names of renamed attributes and parameters, as listed in ``aliases.txt``."""

from __future__ import annotations

from collections.abc import Mapping
from functools import wraps
from types import FunctionType, ModuleType
from typing import Any


def add_old_members(module: ModuleType, renames: Mapping[str, Mapping[str, str]]) -> None:
    """Apply ``renames``: ``Class``, ``function()`` or ``Class.method()`` → old name → current name."""
    for definition, names in renames.items():
        *enclosing_classes, name = definition.removesuffix("()").split(".")
        owner: Any = vars(module).get(enclosing_classes[0]) if enclosing_classes else module
        target = getattr(owner, "__dict__", {}).get(name)
        if target is None:  # a stale row must not break the import; tests/released reports it
            continue
        # A class has renamed attributes. A function or method has renamed parameters.
        if not definition.endswith("()"):
            for old, new in names.items():
                setattr(target, old, _forwarding_property(new))
        elif isinstance(target, (classmethod, staticmethod)):
            setattr(owner, name, type(target)(_accept_old_keywords(target.__func__, names)))
        else:
            setattr(owner, name, _accept_old_keywords(target, names))


def _forwarding_property(name: str) -> property:
    return property(lambda self: getattr(self, name), lambda self, value: setattr(self, name, value))


def _accept_old_keywords(function: Any, names: Mapping[str, str]) -> Any:
    """Wrap a function so that it accepts both names of each parameter.

    The old name takes precedence, because ``dataclasses.replace`` adds the current one by itself.
    """

    @wraps(function)
    def call(*arguments: Any, **keywords: Any) -> Any:
        if keywords:
            for old in names.keys() & keywords.keys():
                keywords[names[old]] = keywords.pop(old)
        return function(*arguments, **keywords)

    # ``inspect.signature`` follows ``__wrapped__``, and so shows the old parameter names.
    call.__wrapped__ = _with_parameter_names(function, {new: old for old, new in names.items()})
    return call


def _with_parameter_names(function: FunctionType, names: Mapping[str, str]) -> FunctionType:
    """Copy a function with renamed parameters, so that ``inspect.signature`` shows the released signature."""
    code = function.__code__
    code = code.replace(
        co_varnames=tuple(names.get(name, name) for name in code.co_varnames),
        co_cellvars=tuple(names.get(name, name) for name in code.co_cellvars),
    )
    copy = FunctionType(code, function.__globals__, None, function.__defaults__, function.__closure__)
    copy.__kwdefaults__ = {names.get(k, k): v for k, v in (function.__kwdefaults__ or {}).items()}
    copy.__annotations__ = {names.get(k, k): v for k, v in function.__annotations__.items()}
    return copy
