"""Integer arithmetic over node variables in commands: ``$(4*(participant-1))``. The module is pure."""

from __future__ import annotations

import ast
import operator
import re
from collections.abc import Callable, Mapping

EXPRESSION = r"\$\((?P<arithmetic>(?:[^()\n]|\((?:[^()\n]|\([^()\n]*\))*\))*)\)"
"""The pattern of ``$(…)``, with up to two levels of parentheses inside."""
MAX_LENGTH = 200
_OPERATORS: Mapping[type[ast.operator], Callable[[int, int], int]] = {
    ast.Add: operator.add,
    ast.Sub: operator.sub,
    ast.Mult: operator.mul,
    ast.Div: operator.floordiv,
    ast.Mod: operator.mod,
}


def parse(text: str) -> ast.expr | None:
    """Parse the text inside ``$(…)``. Return None if it is not arithmetic.

    A template in ``files`` may be a shell script, so ``$(date)`` and ``$((1 + 2))`` do not qualify.
    """
    text = text.replace("$", "").strip()
    if len(text) > MAX_LENGTH or not re.fullmatch(r"[a-z0-9_+*/%() -]+", text):
        return None
    try:
        tree = ast.parse(text, mode="eval").body
    except SyntaxError:
        return None
    # The AST omits outer parentheses, so they show only in the expression's start column.
    is_parenthesized = tree.col_offset > 0
    return tree if isinstance(tree, ast.BinOp) and not is_parenthesized and _is_supported(tree) else None


def _is_supported(tree: ast.expr) -> bool:
    """Return whether an expression has only integers, variables and the operators in ``_OPERATORS``."""
    if isinstance(tree, ast.BinOp):
        return type(tree.op) in _OPERATORS and _is_supported(tree.left) and _is_supported(tree.right)
    if isinstance(tree, ast.UnaryOp):  # a negative number, which may come from a parameter
        return isinstance(tree.op, ast.USub) and _is_integer(tree.operand)
    return isinstance(tree, ast.Name) or _is_integer(tree)


def _is_integer(tree: ast.expr) -> bool:
    return isinstance(tree, ast.Constant) and isinstance(tree.value, int)


def variables(tree: ast.expr) -> list[str]:
    """Return the names of the variables in an expression."""
    return [node.id for node in ast.walk(tree) if isinstance(node, ast.Name)]


def evaluate(tree: ast.expr, values: Mapping[str, str]) -> int:
    """Compute an expression. Division rounds down. Raises ValueError with the reason."""
    if isinstance(tree, ast.Name):
        if not re.fullmatch(r"-?\d{1,80}", values[tree.id]):
            raise ValueError(f"'${tree.id}' is '{values[tree.id][:40]}', which is not an integer")
        return int(values[tree.id])
    if not isinstance(tree, ast.BinOp):  # an integer literal, possibly negative
        return int(ast.literal_eval(tree))
    try:
        return _OPERATORS[type(tree.op)](evaluate(tree.left, values), evaluate(tree.right, values))
    except ZeroDivisionError:
        raise ValueError("the divisor is zero") from None
