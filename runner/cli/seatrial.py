"""The ``seatrial`` launcher, installed as a top-level module.

It prevents other packages named ``runner`` or ``faults`` from shadowing Seatrial's own.
"""

from __future__ import annotations

import os
import sys
from importlib.machinery import PathFinder

_PACKAGES = ("faults", "runner")
_ABORTED = 4  # exit_codes.ABORTED, for when the 'runner' package cannot be imported


def main() -> None:
    """Run the command and exit with its code."""
    root = _root()
    if not all(_found_in(root, name) for name in _PACKAGES):
        _load_own_packages(root)
    from runner.cli.main import main as command

    command()


def _found_in(root: str, name: str) -> bool:
    """Return whether importing ``name`` resolves to the package in ``root``."""
    spec = PathFinder.find_spec(name)
    origin = spec.origin if spec else None
    return origin is not None and os.path.abspath(os.path.dirname(os.path.dirname(origin))) == root


def _root() -> str:
    """Return the directory of Seatrial's packages: this file's, or an editable checkout."""
    for place in (os.path.dirname(os.path.realpath(__file__)), *sys.path):
        if os.path.isfile(os.path.join(place, "runner", "cli", "main.py")):
            return os.path.abspath(place)
    print("seatrial: the 'runner' package is missing: reinstall Seatrial", file=sys.stderr)
    sys.exit(_ABORTED)


def _load_own_packages(root: str) -> None:
    """Import Seatrial's ``runner`` and ``faults`` from ``root``, bypassing other packages of those names.

    ``root`` is also prepended to PYTHONPATH for subprocesses.
    """
    from importlib.util import module_from_spec

    for name in _PACKAGES:
        spec = PathFinder.find_spec(name, [root])
        if spec is None or spec.loader is None:
            print(f"seatrial: '{name}' is not in {root}: reinstall Seatrial", file=sys.stderr)
            sys.exit(_ABORTED)
        sys.modules[name] = module_from_spec(spec)
        spec.loader.exec_module(sys.modules[name])
    others = os.environ.get("PYTHONPATH", "")
    os.environ["PYTHONPATH"] = os.pathsep.join(filter(None, [root, others]))


if __name__ == "__main__":
    main()
