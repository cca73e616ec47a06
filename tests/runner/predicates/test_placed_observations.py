"""Predicates see placed observations. The import linter cannot see what they read from their view."""

import ast
from pathlib import Path

import runner.predicates

STARTS = {"restarts", "restart", "starts", "process", "successors", "new_processes", "placement"}
STATES = {"states", "down", "was_down", "excused", "recovery_s", "grace", "in_grace", "STARTUP_GRACE_S"}
POLLS = {"visibility", "seam", "now.took_s"}


def names_in(source):
    for node in ast.walk(ast.parse(source)):
        if isinstance(node, ast.alias):
            yield node.name
        elif isinstance(node, ast.Attribute):
            yield node.attr
            yield f"{getattr(node.value, 'attr', '')}.{node.attr}"


def test_no_predicate_reads_starts_states_graces_or_polls():
    sources = Path(runner.predicates.__file__).parent.rglob("*.py")
    used = {path.name: set(names_in(path.read_text())) & (STARTS | STATES | POLLS) for path in sources}
    assert {name: found for name, found in used.items() if found} == {}
