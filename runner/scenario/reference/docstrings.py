"""Descriptions of models and their fields, for ``explain``, the reference and the JSON Schema.

A field is described by the docstring below it. A final ``Default: ….`` sentence gives its effective default.
The source is parsed on demand, because pydantic's ``use_attribute_docstrings`` would slow down every command.
"""

from __future__ import annotations

import ast
import inspect
import re
import sys
from functools import cache
from itertools import pairwise

from pydantic import BaseModel


def docstring(cls: type) -> str:
    """Return the class docstring with each paragraph on one line, leaving wrapping to the caller."""
    text = inspect.cleandoc(cls.__doc__ or "")
    return "\n\n".join(" ".join(part.split()) for part in text.split("\n\n"))


def first_sentence(text: str) -> str:
    """Return the first sentence of a text."""
    return re.split(r"(?<=\.)\s+", " ".join(text.split("\n\n")[0].split()))[0]


def field_descriptions(cls: type[BaseModel]) -> dict[str, str]:
    """Return the description of each field by its scenario key. It is empty for an undocumented field."""
    descriptions: dict[str, str] = {}
    # Visit the base classes first, so that a subclass overrides their descriptions.
    for base in reversed(cls.__mro__[: cls.__mro__.index(BaseModel)]):
        descriptions |= attribute_docstrings(base.__module__).get(base.__name__, {})
    return {
        field.alias or name: descriptions.get(name, field.description or "")
        for name, field in cls.model_fields.items()
    }


@cache
def attribute_docstrings(module: str) -> dict[str, dict[str, str]]:
    """Return class name → attribute → docstring for a module, or nothing if its source is unavailable."""
    try:
        tree = ast.parse(inspect.getsource(sys.modules[module]))
    except KeyError, OSError, TypeError:
        return {}
    docstrings: dict[str, dict[str, str]] = {}
    for cls in (node for node in tree.body if isinstance(node, ast.ClassDef)):
        for pair in pairwise(cls.body):
            match pair:
                # An annotated attribute that is followed by a string literal.
                case ast.AnnAssign(target=ast.Name(id=name)), ast.Expr(value=ast.Constant(value=str(text))):
                    docstrings.setdefault(cls.name, {})[name] = " ".join(text.split())
    return docstrings
