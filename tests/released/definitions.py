"""List the public definitions of a commit: ``python -m tests.released.definitions COMMIT | xz``.

Each row has a module and a name. The row of a function or method adds its parameters, with ``*`` before the
keyword-only ones and ``=`` after the optional ones. The row of a dataclass adds its fields in the same way.
"""

import ast
import subprocess
import sys
from collections.abc import Iterator

FUNCTIONS = (ast.FunctionDef, ast.AsyncFunctionDef)


def rows_of(commit: str) -> Iterator[str]:
    """Yield the rows of all modules in ``runner`` and ``faults``."""
    for path in _git("ls-tree", "-r", "--name-only", commit, "runner", "faults").splitlines():
        if path.endswith(".py") and not path.endswith("__main__.py"):
            module = path.removesuffix(".py").removesuffix("/__init__").replace("/", ".")
            body = ast.parse(_git("show", f"{commit}:{path}")).body
            yield from (" ".join([module, *row]) for row in _definitions(body, ""))


def _git(*arguments: str) -> str:
    return subprocess.check_output(["git", *arguments], text=True)


def _definitions(body: list[ast.stmt], prefix: str) -> Iterator[list[str]]:
    for node in body:
        if isinstance(node, ast.ClassDef) and not node.name.startswith("_"):
            yield [prefix + node.name, *_fields(node)]
            yield from _definitions(node.body, f"{prefix}{node.name}.")
        elif isinstance(node, FUNCTIONS) and (node.name == "__init__" or not node.name.startswith("_")):
            is_plain = all(ast.unparse(one) == "staticmethod" for one in node.decorator_list)
            yield [prefix + node.name, *(_parameters(node.args) if is_plain else ())]
        elif isinstance(node, ast.Assign | ast.AnnAssign) and not prefix and node.value:
            targets = node.targets if isinstance(node, ast.Assign) else [node.target]
            yield from ([one.id] for one in targets if isinstance(one, ast.Name) and one.id[0] != "_")


def _parameters(arguments: ast.arguments) -> list[str]:
    positional = [one.arg for one in (*arguments.posonlyargs, *arguments.args)]
    required = len(positional) - len(arguments.defaults)
    keywords = zip(arguments.kwonlyargs, arguments.kw_defaults, strict=True)
    return [
        *(name + "=" * (index >= required) for index, name in enumerate(positional)),
        *(f"*{one.arg}" + "=" * (default is not None) for one, default in keywords),
    ]


def _fields(node: ast.ClassDef) -> list[str]:
    """Return the constructor parameters of a dataclass without base classes."""
    decorators = " ".join(map(ast.unparse, node.decorator_list))
    if "dataclass" not in decorators or node.bases:
        return []
    fields, keyword_only = [], "kw_only=True" in decorators
    for one in (one for one in node.body if isinstance(one, ast.AnnAssign)):
        source = ast.unparse(one)
        if "KW_ONLY" in source:
            keyword_only = True
        elif "ClassVar" not in source and "init=False" not in source:
            optional = one.value is not None and ("field(" not in source or "default" in source)
            star = "*" * (keyword_only or "kw_only=True" in source)
            fields.append(star + ast.unparse(one.target) + "=" * optional)
    return fields


if __name__ == "__main__":
    print(*rows_of(sys.argv[1]), sep="\n")
