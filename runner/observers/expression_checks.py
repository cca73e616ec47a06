"""Static detection of fact expressions that can never have a value."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator
from typing import Any

from runner.observers import arithmetic
from runner.observers.json_path import InvalidJsonPath, check, with_status

_NESTING = (
    "subexpression",
    "index_expression",
    "projection",
    "value_projection",
    "filter_projection",
    "pipe",
)
"""JMESPath nodes of which only the first child reads the document itself."""
_VARIABLE = re.compile(r"\$\{?\w+\}?")
_MISPLACED_OPERATOR = re.compile(r"\s[-+/%]|[-+/%]\s")
_SPACING = "write arithmetic as 'a - b', with spaces and outside JMESPath functions, && and ||"


def problems(expression: str, facts: Collection[str] | None = None) -> Iterator[str]:
    """Yield an expression's defects. ``facts`` are the inputs available to a derived fact."""
    path = with_status(expression, 200)
    operation = arithmetic.parse(path)  # None if the expression is a single JSON path
    # A term is an operation, a number, or a string: a variable or a JSON path.
    for term in arithmetic.terms(operation or path):
        if isinstance(term, arithmetic.Operation) and term.symbol in "/%" and term.right == 0:
            yield f"'{expression}' divides by zero"
        elif isinstance(term, str) and not _VARIABLE.fullmatch(term):
            yield from _path_problems(term, facts, operand=operation is not None)


def _path_problems(path: str, facts: Collection[str] | None, *, operand: bool) -> Iterator[str]:
    """Yield the defects of one JSON path, which is either dotted or JMESPath.

    ``operand`` means that it is part of an arithmetic expression. For a derived fact, ``facts`` lists the
    names that the path may read; otherwise it is None.
    """
    # An operator in a path suggests arithmetic that lacks the spaces around its operator.
    hint = f"; {_SPACING}" if re.search(r"[-+*/%]", path) else ""
    try:
        tree = check(path)  # the JMESPath syntax tree, or None for a dotted path
    except InvalidJsonPath as error:
        yield f"{error}{hint}"
        return
    if tree is None and (not path or _MISPLACED_OPERATOR.search(path)):
        yield f"'{path}' is incomplete; {_SPACING}"
        return
    if tree is not None:
        yield from _call_problems(tree)
        # A literal in arithmetic must be a number. One with a variable is known only at run time.
        is_constant_operand = operand and tree["type"] == "literal" and "$" not in path
        if is_constant_operand and arithmetic.to_number(tree["value"]) is None:
            yield f"{path} is not a number"
    if facts is not None:
        for name in _unknown_facts(path, tree, facts):
            yield (
                f"'{name}' is not a fact of a query or of an earlier item "
                f"(available: {', '.join(sorted(facts))}){hint}"
            )


def _unknown_facts(path: str, tree: Any, facts: Collection[str]) -> list[str]:
    """Return the top-level fields that a path needs and that are not in ``facts``, except variables.

    ``tree`` is the path's JMESPath syntax tree, or None if the path is dotted.
    """
    top_level_fields = [path.split(".")[0]] if tree is None else _required_fields(tree)
    return [name for name in top_level_fields if name not in (*facts, "null", "") and "$" not in name]


def _children(node: Any) -> list[Any]:
    """Return the child nodes of a JMESPath syntax node, without plain values such as slice bounds."""
    return [child for child in node["children"] if isinstance(child, dict)]


def _required_fields(node: Any) -> Iterator[str]:
    """Yield the top-level fields that an expression needs; a field with a default is optional."""
    if node["type"] == "field":
        yield node["value"]
    # In ``a || b``, only the default ``b`` is required.
    elif node["type"] == "or_expression":
        yield from _required_fields(node["children"][1])
    # A ``&field`` reference reads list items rather than the document, and ``not_null`` accepts missing
    # fields.
    elif node["type"] != "expref" and node.get("value") != "not_null":
        # In a nested expression such as ``a.b``, only the first child reads the top level.
        top_level_readers = _children(node)[:1] if node["type"] in _NESTING else _children(node)
        for child in top_level_readers:
            yield from _required_fields(child)


def _call_problems(node: Any) -> Iterator[str]:
    """Yield the calls of unknown functions, and those with a wrong argument count, in a syntax tree."""
    from runner.observers.three_valued_jmespath import signatures

    if node["type"] == "function_expression":
        name, argument_count, functions = node["value"], len(node["children"]), signatures()
        if name not in functions:
            yield f"there is no function {name}() (available: {', '.join(sorted(functions))})"
        else:
            parameters = functions[name]
            arity = len(parameters)
            has_too_many = argument_count > arity and not parameters[-1].get("variadic")
            if argument_count < arity or has_too_many:
                yield f"{name}() takes {arity} argument{'s' if arity > 1 else ''}, not {argument_count}"
    for child in _children(node):
        yield from _call_problems(child)
