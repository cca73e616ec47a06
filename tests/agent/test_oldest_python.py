"""The agent on the oldest Python that hosts may have."""

from __future__ import annotations

import ast
from pathlib import Path

import pytest

import faults.agent
from faults.agent.bootstrap.unpack import OLDEST

FILES = sorted(Path(faults.agent.__file__).parent.rglob("*.py"))


@pytest.mark.sampled(106)
@pytest.mark.parametrize("path", FILES, ids=lambda path: str(path.relative_to(FILES[0].parent)))
def test_agent_source_parses_on_the_oldest_supported_python(path: Path) -> None:
    """Type unions with ``|`` may appear only in annotations, which are not evaluated."""
    tree = ast.parse(path.read_text(), feature_version=OLDEST)
    evaluated = [node.value for node in tree.body if isinstance(node, ast.Assign)]
    evaluated += [node for node in ast.walk(tree) if isinstance(node, ast.Call)]
    types = {"int", "str", "float", "bytes", "bool", "dict", "list", "None"}
    for value in evaluated:
        for node in ast.walk(value):
            if isinstance(node, ast.BinOp) and isinstance(node.op, ast.BitOr):
                assert ast.unparse(node.right) not in types, f"line {node.lineno}: {ast.unparse(value)}"
