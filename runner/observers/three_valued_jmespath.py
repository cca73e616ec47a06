"""JMESPath with three-valued logic: ``None`` is unknown, so a missing field never makes a fact true or false.

Two forms state what absence means and stay two-valued: a comparison with ``null``, and ``field || default``.
"""

from __future__ import annotations

from base64 import b64decode, b64encode
from hashlib import sha256
from typing import Any

from jmespath.functions import Functions, signature
from jmespath.visitor import Options, TreeInterpreter

from faults.field_names import names_version
from runner.observers.arithmetic import are_versions, compare_versions, to_number

Node = Any
"""A node of the syntax tree; jmespath has no public type for it."""
_OPERATORS = ("comparator", "not_expression", "and_expression")
_ORDERS = {"lt": "<", "lte": "<=", "gt": ">", "gte": ">="}
_BOOLEAN_FUNCTIONS = ("contains", "starts_with", "ends_with")
_NULL_AWARE_FUNCTIONS = ("not_null", "type")


class _Functions(Functions):
    @signature({"types": ["string"]})
    def _func_base64_to_hex(self, text: str) -> str:
        """Convert protobuf JSON bytes to hexadecimal. Other text is kept, so that it stays comparable."""
        try:
            return b64decode(text.replace("-", "+").replace("_", "/"), validate=True).hex()
        except ValueError:
            return text

    @signature({"types": ["string"]})
    def _func_hex_to_base64(self, text: str) -> str | None:
        data = _from_hex(text)
        return None if data is None else b64encode(data).decode()

    @signature({"types": ["string"]})
    def _func_sha256(self, text: str) -> str | None:
        """Hash hexadecimal bytes, such as a transaction that a block lists without its hash."""
        data = _from_hex(text)
        return None if data is None else sha256(data).hexdigest()

    @signature({"types": ["string"]})
    def _func_upper(self, text: str) -> str:
        return text.upper()


def _from_hex(text: str) -> bytes | None:
    try:
        return bytes.fromhex(text.removeprefix("0x"))
    except ValueError:
        return None


_OPTIONS = Options(custom_functions=_Functions())


def signatures() -> dict[str, Any]:
    """Return the parameters of each available function."""
    return {name: entry["signature"] for name, entry in _Functions.FUNCTION_TABLE.items()}


def evaluate(expression: Node, document: Any, *, partial: bool = False) -> Any:
    """Evaluate a parsed expression; return None if the result is unknown. Raises JMESPathError.

    A filter such as ``peers[?score > `0`]`` cannot decide on a peer without a ``score``, and drops it. The
    resulting list may be incomplete, so it is unknown. With ``partial``, that list is returned anyway.
    """
    interpreter = _Interpreter(_OPTIONS)
    result = interpreter.visit(expression, document)
    is_incomplete_list = interpreter.incomplete and isinstance(result, list)
    return None if is_incomplete_list and not partial else result


def _truth(value: Any) -> bool | None:
    """Return a value's JMESPath truth, or None if the value is unknown."""
    if value is None:
        return None
    return value is not False and value not in ("", [], {})  # unlike in Python, 0 is true


def _is_version_field(node: Node) -> bool:
    last = node["children"][-1] if node["type"] == "subexpression" else node
    return last["type"] == "field" and names_version(last["value"])


def _is_null(node: Node) -> bool:
    """Recognize ``null`` with or without backticks; JMESPath parses the bare word as a field."""
    return (node["type"], node.get("value")) in (("literal", None), ("field", "null"))


def _is_condition(node: Node) -> bool:
    """Return whether an expression tests something, as opposed to selecting a value."""
    if node["type"] in ("or_expression", "pipe"):
        return any(map(_is_condition, node["children"]))
    if node["type"] == "function_expression":
        return node["value"] in _BOOLEAN_FUNCTIONS
    return node["type"] in _OPERATORS


def _with_operands(node: Node, operands: list[Any]) -> Node:
    """Return a copy of a syntax node with its children replaced by already evaluated values."""
    return {**node, "children": [{"type": "literal", "value": operand} for operand in operands]}


class _Interpreter(TreeInterpreter):
    incomplete = False
    """Whether a filter dropped an item for which its condition is unknown."""

    def _is_unknown(self, value: Any) -> bool:
        """Return whether a value is unknown: None, a list that contains None, or a possibly incomplete list.

        ``incomplete`` is set once a filter has dropped an item for which its condition was unknown.
        """
        return value is None or (isinstance(value, list) and (self.incomplete or None in value))

    def visit_comparator(self, node: Node, value: Any) -> Any:
        """Evaluate a comparison. If an operand is unknown, so is the result.

        A comparison with null is the exception, because it asks whether a field is missing. But once a filter
        has dropped an item that it could not decide on (``incomplete``), that item may be the missing value.
        Such a comparison is then unknown too.
        """
        operands = [self.visit(child, value) for child in node["children"]]
        compares_with_null = any(map(_is_null, node["children"])) and not self.incomplete
        if not compares_with_null and any(map(self._is_unknown, operands)):
            return None
        is_named = any(map(_is_version_field, node["children"]))
        is_dotted = node["value"] in _ORDERS and are_versions(operands)
        if is_dotted and (is_named or None in map(to_number, operands)):
            return compare_versions(_ORDERS[node["value"]], *operands)
        if is_named and node["value"] in _ORDERS and {*map(type, operands)} == {str, float}:
            return None  # the literal `1.10` has become 1.1
        if is_dotted or any(type(one) in (int, float) for one in operands):  # as for a fact, "4" is a number
            numbers = (to_number(one) if isinstance(one, str) else None for one in operands)
            operands = [one if n is None else n for one, n in zip(operands, numbers, strict=True)]
        try:
            return super().visit_comparator(_with_operands(node, operands), value)
        except TypeError:  # text ordered against a number
            return None

    def visit_function_expression(self, node: Node, value: Any) -> Any:
        """Call a function. An unknown argument makes the result unknown, unless the function handles null."""
        operands = [self.visit(child, value) for child in node["children"]]
        if node["value"] not in _NULL_AWARE_FUNCTIONS and any(map(self._is_unknown, operands)):
            return None
        return super().visit_function_expression(_with_operands(node, operands), value)

    def visit_not_expression(self, node: Node, value: Any) -> Any:
        """Evaluate ``!``. The negation of an unknown value (None) is unknown."""
        truth = _truth(self.visit(node["children"][0], value))
        return None if truth is None else not truth

    def visit_and_expression(self, node: Node, value: Any) -> Any:
        """Evaluate ``left && right``, where None is unknown.

        ``unknown && false`` is false. With any other right side, an unknown left side makes the result
        unknown.
        """
        left = self.visit(node["children"][0], value)
        if _truth(left) is False:
            return left
        right = self.visit(node["children"][1], value)
        return right if left is not None or right is False else None

    def visit_or_expression(self, node: Node, value: Any) -> Any:
        """Evaluate ``left || right``, which is both a logical "or" and the syntax for a default value.

        The two uses differ if the left side is unknown (None). If the field ``peers`` is missing, ``peers ||
        'none'`` gives the default. But ``peers > minimum || synced`` is true if the right side is true, and
        otherwise unknown.
        """
        first, second = node["children"]
        left = self.visit(first, value)
        if _truth(left):
            return left
        right = self.visit(second, value)
        if left is not None or right is True:
            return right
        # The left side is unknown. A literal false is an explicit default; a computed one decides nothing.
        if right is False:
            return False if second["type"] == "literal" else None
        is_logical_or = _is_condition(first)
        return None if is_logical_or else right

    def visit_projection(self, node: Node, value: Any) -> Any:
        """Evaluate a projection. It is unknown, not empty, if the list has items but none has the field."""
        result = super().visit_projection(node, value)
        source = node["children"][0]  # the expression that gives the list
        no_item_has_field = result == [] and bool(self.visit(source, value))
        return None if no_item_has_field else result

    def visit_filter_projection(self, node: Node, value: Any) -> Any:
        """Filter a list, and set ``incomplete`` if the condition is unknown for an item."""
        source, projection, condition = node["children"]
        items = self.visit(source, value)
        if not isinstance(items, list):
            return None
        truths = [_truth(self.visit(condition, item)) for item in items]
        if None in truths and _is_condition(condition):  # a bare field, as in [?inbound], tests for presence
            self.incomplete = True
            if True not in truths:
                return None
        projected = (self.visit(projection, item) for item, truth in zip(items, truths, strict=True) if truth)
        return [result for result in projected if result is not None]
