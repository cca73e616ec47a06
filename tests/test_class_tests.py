"""Generic code uses the hooks of ``Fault`` and ``Predicate``, instead of testing for their subclasses."""

import ast
import re
from pathlib import Path

from faults import fault
from runner.predicates import predicate

ROOT = Path(__file__).parents[1]
FEATURE_MODULES = {
    "runner/campaigns/explore/checks.py": {"Available", "Progress"},
    "runner/engine/planned_halts.py": {"Upgrade"},
    "runner/judge/blind_spots/periods.py": {"Progress"},
    "runner/judge/standard/derivation.py": {"IntervalPredicate"},
    "runner/judge/figures/propagation.py": {"Propagates"},
    "runner/scenario/timeline/controls.py": {"LinkSetFault"},
    "runner/scenario/timeline/twin_steps.py": {"Twins"},
    "runner/scenario/timeline/rollbacks.py": {"Upgrade"},
    "runner/scenario/networks/versions.py": {"Upgrade"},
}
"""Modules that implement a feature of one class, and select its instances."""


def subclass_names():
    classes = [*fault.catalogue().builtin.values(), *predicate.catalogue().builtin.values()]
    bases = (fault.Fault, predicate.Predicate)
    found = {one for cls in classes for one in cls.__mro__ if issubclass(one, bases) and one not in bases}
    own = {one.__name__ for one in found if one.__module__.startswith(("faults.", "runner."))}
    return own | {"NodeCheck", "NetworkCheck"}


def class_tests(source):
    """Return the names that a module imports from faults or predicates, and tests for."""
    imported, tested = set(), set()
    for node in ast.walk(ast.parse(source)):
        match node:
            case ast.ImportFrom(module=str(module)) if module.startswith(("faults", "runner.predicates")):
                imported |= {alias.name for alias in node.names}
            case (
                ast.Call(func=ast.Name(id="isinstance" | "issubclass"), args=[_, classes])
                | ast.MatchClass(cls=classes)
                | ast.Compare(ops=[ast.Is() | ast.IsNot()], comparators=[classes])
            ):
                tested |= {one.id for one in ast.walk(classes) if isinstance(one, ast.Name)}
    return imported & tested


def test_only_allowlisted_modules_check_for_a_specific_fault_or_predicate_class():
    names, found = subclass_names(), {}
    importing = re.compile(rf"^\s*(from \S+ import .*)?\b({'|'.join(names)})(,.*)?$", re.M)
    for file in [*ROOT.glob("runner/**/*.py"), *ROOT.glob("faults/*.py")]:
        source = file.read_text()
        if importing.search(source) and (tested := class_tests(source) & names):
            found[str(file.relative_to(ROOT))] = tested
    assert found == FEATURE_MODULES


def test_source_scan_finds_class_checks_written_with_isinstance_the_is_operator_or_match():
    source = "from faults.x import A, B, C, D\nisinstance(f, A | int)\ncls is B\nmatch f:\n  case C(): D()"
    assert class_tests(source) == {"A", "B", "C"}
