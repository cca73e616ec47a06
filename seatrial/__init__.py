"""Seatrial's Python API. Each name is imported on first use, so ``import seatrial`` is instant."""

from __future__ import annotations

from importlib import import_module

from seatrial._launcher import main as main
from seatrial._launcher import use_own_packages as _use_own_packages

_EXPORTS = {
    "runner": ("__version__",),
    "runner.predicates.custom": ("NetworkCheck", "NodeCheck"),
}
"""The public names, by defining module. The imports below repeat them for type checkers."""

TYPE_CHECKING = False  # importing typing would delay every command
if TYPE_CHECKING:
    from runner import __version__ as __version__
    from runner.predicates.custom import NetworkCheck as NetworkCheck
    from runner.predicates.custom import NodeCheck as NodeCheck
else:
    __all__ = ["main", *(name for names in _EXPORTS.values() for name in names)]

    def __getattr__(name: str) -> object:
        for module, names in _EXPORTS.items():
            if name in names:
                _use_own_packages()
                return getattr(import_module(module), name)
        raise AttributeError(f"module 'seatrial' has no attribute {name!r}")

    def __dir__() -> list[str]:
        return __all__
