"""An import hook that resolves the module paths and names of earlier releases, from ``alias_table``."""

from __future__ import annotations

import sys
from importlib import import_module
from importlib.machinery import ModuleSpec, PathFinder, SourceFileLoader

from faults.alias_table import MEMBERS, MODULES, NAMES

TYPE_CHECKING = False
if TYPE_CHECKING:  # every command imports this module, so it must load quickly
    from collections.abc import Sequence
    from types import CodeType, ModuleType


def install() -> None:
    """Add the hook to ``sys.meta_path``."""
    sys.meta_path.insert(0, _Finder())


class _Finder:
    """Finds the modules that the table mentions, and leaves all others to Python."""

    def find_spec(
        self, name: str, path: Sequence[str] | None, target: ModuleType | None = None
    ) -> ModuleSpec | None:
        """Return a spec with an aliasing loader if the module moved or has renamed members, else None."""
        if name in MODULES:
            is_package = any(other.startswith(f"{name}.") for other in MODULES)
            return ModuleSpec(name, _MovedLoader(name, path=""), is_package=is_package)
        spec = PathFinder.find_spec(name, path) if name in NAMES or name in MEMBERS else None
        if spec is None or not isinstance(spec.loader, SourceFileLoader):
            return None
        spec.loader = _RenamedLoader(name, spec.loader.path)
        return spec


class _RenamedLoader(SourceFileLoader):
    """Loads a module that still exists, and adds the names that it used to have."""

    def exec_module(self, module: ModuleType) -> None:
        """Execute the module, then add aliases for its renamed globals, attributes and parameters."""
        super().exec_module(module)
        if self.name in NAMES:
            _add_old_names(module, self.name)
        if self.name in MEMBERS:
            from faults.member_aliases import add_old_members

            add_old_members(module, MEMBERS[self.name])


class _MovedLoader(SourceFileLoader):
    """Loads a moved module under its old path."""

    def exec_module(self, module: ModuleType) -> None:
        """Make the old path an alias of the module at the current path."""
        current_module = import_module(MODULES[self.name])
        _add_old_names(current_module, self.name)
        if not hasattr(module, "__path__"):
            sys.modules[self.name] = current_module
            return

        # An old package stays a separate object: its submodules may have moved to different packages.
        def forward(name: str) -> object:
            submodule = f"{self.name}.{name}"
            return import_module(submodule) if submodule in MODULES else getattr(current_module, name)

        vars(module)["__getattr__"] = forward

    def get_code(self, fullname: str) -> CodeType:
        """Return the code that ``python -m OLD_PATH`` runs."""
        source = f"import runpy; runpy.run_module({MODULES[fullname]!r}, run_name='__main__', alter_sys=True)"
        return compile(source, f"<{fullname}>", "exec")


def _add_old_names(module: ModuleType, old_path: str) -> None:
    """Give the module a ``__getattr__`` that resolves the old names listed for ``old_path``."""
    current_names = NAMES.get(old_path, {})
    fallback = vars(module).get("__getattr__")

    def resolve(name: str) -> object:
        """Return the object that an old name refers to now. Raises AttributeError for an unknown name."""
        # A current name has the form ``name``, or ``module:name`` if it has moved to another module.
        if name in current_names:
            module_path, _, current_name = current_names[name].rpartition(":")
            return getattr(import_module(module_path) if module_path else module, current_name)
        if fallback is None:
            raise AttributeError(f"module {module.__name__!r} has no attribute {name!r}")
        return fallback(name)

    vars(module)["__getattr__"] = resolve
