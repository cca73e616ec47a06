"""Restores the released names of renamed attributes and parameters, as listed in ``aliases.txt``."""

from __future__ import annotations

from collections.abc import Mapping
from functools import wraps
from types import FunctionType, ModuleType
from typing import Any


def add_old_members(module: ModuleType, renames: Mapping[str, Mapping[str, str]]) -> None:
    """Make the old names of a module's renamed attributes and parameters work again.

    ``renames`` maps a definition to its {old name: current name}. For a definition such as ``Class``, these
    are attributes, and each old name becomes a property. For ``function()`` or ``Class.method()``, they are
    parameters, and the function is wrapped to accept the old keywords.
    """
    for definition, names in renames.items():
        *enclosing_classes, name = definition.removesuffix("()").split(".")
        owner: Any = vars(module).get(enclosing_classes[0]) if enclosing_classes else module
        target = getattr(owner, "__dict__", {}).get(name)
        if target is None:  # a stale row must not break the import; tests/released reports it
            continue
        is_class = not definition.endswith("()")
        if is_class:
            for old, new in names.items():
                setattr(target, old, _forwarding_property(new))
        elif isinstance(target, (classmethod, staticmethod)):
            decorator = type(target)
            setattr(owner, name, decorator(_accept_old_keywords(target.__func__, names)))
        else:
            setattr(owner, name, _accept_old_keywords(target, names))


def _forwarding_property(name: str) -> property:
    return property(lambda self: getattr(self, name), lambda self, value: setattr(self, name, value))


def _accept_old_keywords(function: Any, names: Mapping[str, str]) -> Any:
    """Wrap a function so that it also accepts the old names of its parameters.

    ``names`` maps each old name to the current one. If a call passes both, the old one wins. That happens in
    ``dataclasses.replace(x, old=1)``, which also passes the field's existing value under its current name.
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
