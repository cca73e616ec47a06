"""Loading of the Python files that a scenario lists under ``predicates``.

Without permission, a file is only parsed for the names that it declares, and its predicates are unknown.
"""

from __future__ import annotations

import ast
import re
import sys
import traceback
from collections import ChainMap
from collections.abc import Mapping, Sequence
from contextlib import redirect_stdout
from types import ModuleType

from faults.fields import NAME
from faults.plugins import PluginError
from runner.evidence.findings.evidence import Gap
from runner.predicates.predicate import Predicate, catalogue, custom_class
from runner.scenario.document.parse_context import Context
from runner.scenario.model import ForeignProgram
from runner.scenario.problems import Loc

_KIND = "predicate file"
_executed: dict[str, Mapping[str, type[Predicate]]] = {}
"""The classes of each source text that this process was allowed to execute.

A run reloads its scenario when steps are added, and a gate reloads those of its trials. The permission
carries over to those loads, for exactly the same text.
"""


def read_predicate_files(files: str | Sequence[str], context: Context, *, allow_exec: bool) -> None:
    """Add the custom predicates that the Python ``files`` define to the context.

    A file is executed only with ``allow_exec``. Without it, the file's predicates are recorded as
    unavailable, unless this process has already executed the same text.
    """
    classes: dict[str, type[Predicate]] = {}
    for index, file in enumerate([files] if isinstance(files, str) else files):
        loc: Loc = ("predicates",) if isinstance(files, str) else ("predicates", index)
        declared_names = _read_file(file, loc, classes, context, allow_exec=allow_exec)
        for name in sorted(declared_names - classes.keys()):  # declared, but not loaded
            context.unavailable[name] = Gap(
                f"'{name}' is defined in {file}, which is executed only with --allow-exec",
                "review the file (a run stores it in scenario.yaml), then pass --allow-exec",
            )
    context.predicates = ChainMap(classes, catalogue())
    context.file_predicates = frozenset({*classes, *context.unavailable})


def _read_file(
    file: str, loc: Loc, classes: dict[str, type[Predicate]], context: Context, *, allow_exec: bool
) -> set[str]:
    """Return the predicate names that one file declares, and add its classes to ``classes`` if it may run.

    It may run with ``allow_exec``, or if this process has already executed the same text. Problems are
    reported at ``loc``, the file's entry in the scenario.
    """
    text = ""
    try:
        if not file.endswith(".py"):
            raise PluginError(f"'{file}' is not a Python file: its name must end in .py")
        text = context.plugins.read(_KIND, file, context.scenario_folder / file)
        taken_names = [*classes, *context.unavailable, "is", "not"]  # the last two are keywords
        names = _declared_predicates(file, text, taken_names)
        # List the file among the scenario's external programs, which need --allow-exec.
        context.programs.append(ForeignProgram(_KIND, file, "Python", context.report.value_position(loc)))
        if allow_exec and text not in _executed:
            _executed[text] = _execute(file, text, names)
        classes.update(_executed.get(text, {}))
    except PluginError as error:
        context.report.add(loc, str(error))
        # Find the file's predicate names in its text, so that they are not also reported as unknown.
        return set(re.findall(rf"\bname *= *[\"']({NAME})", text))
    return set(names)


def _declared_predicates(file: str, text: str, taken: Sequence[str]) -> dict[str, str]:
    """Map each predicate name in a file to its class name, without executing the file.

    A predicate is declared as ``class MyCheck(…, name="my_check")``. Raises PluginError for invalid Python,
    for a name that is invalid or ``taken``, and for a file without predicates.
    """
    try:
        tree = ast.parse(text, file)
    except SyntaxError as error:
        raise PluginError(f"{file}:{error.lineno or 1}: invalid Python: {error.msg}") from None
    except (ValueError, RecursionError, MemoryError) as error:
        raise PluginError(f"{file}: invalid Python: {error}") from None
    declared: dict[str, str] = {}
    for cls in (node for node in tree.body if isinstance(node, ast.ClassDef)):
        for value in (keyword.value for keyword in cls.keywords if keyword.arg == "name"):
            name = value.value if isinstance(value, ast.Constant) else None
            if not isinstance(name, str) or not re.fullmatch(NAME, name):
                raise PluginError(
                    f'{file}:{cls.lineno}: the name must be a lowercase literal: name="my_check"'
                )
            if name in declared or name in taken or name in catalogue().builtin:
                raise PluginError(f"{file}:{cls.lineno}: there is already a predicate '{name}': rename it")
            declared[name] = cls.name
    if not declared:
        raise PluginError(f'{file} defines no predicate: add class MyCheck(NodeCheck, name="my_check")')
    return declared


def _execute(file: str, text: str, names: Mapping[str, str]) -> dict[str, type[Predicate]]:
    """Execute a predicate file and return its classes by name. Raises PluginError."""
    module = ModuleType(f"seatrial_predicate_file_{len(_executed)}")
    sys.modules[module.__name__] = module  # pydantic resolves annotations through it
    try:
        with redirect_stdout(sys.stderr):
            exec(compile(text, file, "exec", dont_inherit=True), vars(module))
    except (Exception, SystemExit) as error:
        lines = [
            frame.lineno for frame in traceback.extract_tb(error.__traceback__) if frame.filename == file
        ]
        raise PluginError(f"{file}:{lines[-1] if lines else 1}: {type(error).__name__}: {error}") from None
    classes = {}
    for name, class_name in names.items():
        try:
            classes[name] = custom_class(name, vars(module).get(class_name))
        except PluginError as error:
            raise PluginError(f"{file}: predicate '{name}' is invalid: {error}") from None
    return classes
