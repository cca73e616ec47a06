"""Imports Seatrial's ``runner`` and ``faults`` even if other packages of those names shadow them."""

from __future__ import annotations

import os
import sys
from importlib.machinery import ModuleSpec, PathFinder

_PACKAGES = ("faults", "runner")
_ABORTED = 4  # exit_codes.ABORTED, for when the 'runner' package cannot be imported


def main() -> None:
    """Run the command and exit with its code."""
    try:
        use_own_packages()
    except ImportError as error:
        print(f"seatrial: {error}", file=sys.stderr)
        sys.exit(_ABORTED)
    from runner.cli.main import main as command

    command()


def use_own_packages() -> None:
    """Make ``runner`` and ``faults`` resolve to Seatrial's packages. Raises ImportError."""
    root = os.path.dirname(os.path.dirname(os.path.realpath(__file__)))
    for name in sys.modules.keys() & _PACKAGES:
        if not _is_in(root, sys.modules[name].__spec__):
            raise ImportError(
                f"Seatrial needs the module name '{name}', but {sys.modules[name]!r} is already imported: "
                "rename that module, or use the 'seatrial' command"
            )
    if not all(name in sys.modules or _is_in(root, PathFinder.find_spec(name)) for name in _PACKAGES):
        _load_own_packages(root)


def _is_in(root: str, spec: ModuleSpec | None) -> bool:
    origin = spec.origin if spec else None
    return origin is not None and os.path.dirname(os.path.dirname(os.path.realpath(origin))) == root


def _load_own_packages(root: str) -> None:
    """Import Seatrial's ``runner`` and ``faults`` from ``root``, bypassing other packages of those names.

    ``root`` is also prepended to PYTHONPATH for subprocesses.
    """
    from importlib.util import module_from_spec

    for name in _PACKAGES:
        if name in sys.modules:
            continue
        spec = PathFinder.find_spec(name, [root])
        if spec is None or spec.loader is None:
            raise ImportError(f"'{name}' is not in {root}: reinstall Seatrial")
        sys.modules[name] = module_from_spec(spec)
        spec.loader.exec_module(sys.modules[name])
    others = os.environ.get("PYTHONPATH", "")
    os.environ["PYTHONPATH"] = os.pathsep.join(filter(None, [root, others]))
