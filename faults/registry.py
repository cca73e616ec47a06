"""Registries that look up predicates, faults, drivers, exporters and presets by name.

A scenario uses few of them, and imports are slow. So a lookup imports only the built-in module that declares
the name, and reads the installed entry points only if no built-in has that name.
"""

from __future__ import annotations

import pkgutil
import re
from collections.abc import Callable, Iterator, Mapping, MutableMapping
from functools import cached_property
from importlib import import_module
from types import ModuleType

from faults import plugins
from faults.plugins import Plugin, PluginError, PluginKind


class Registry[Class](MutableMapping[str, Class]):
    """The built-ins of one kind, followed by the installed plug-ins, which cannot replace them.

    ``validate`` returns the object of an entry point, or raises PluginError. A broken plug-in is left out, so
    that it affects only the scenarios that name it.
    """

    def __init__(
        self, kind: PluginKind, builtin: Mapping[str, Class], validate: Callable[[str, object], Class]
    ) -> None:
        self.kind, self.builtin, self._validate = kind, builtin, validate
        self._added: dict[str, Class] = {}
        self._plugins: dict[str, Plugin] = {}
        self._errors: dict[str, str] = {}

    def __getitem__(self, name: str) -> Class:
        """Return the built-in or plug-in with this name, loading a plug-in on first use. Raises KeyError."""
        if name not in self._added and name not in self._errors:
            if name in self.builtin:
                return self.builtin[name]
            if name in plugins.declared(self.kind):
                self._load(name)
        return self._added[name]

    def __setitem__(self, name: str, value: Class) -> None:
        self._added[name] = value

    def __delitem__(self, name: str) -> None:
        del self._added[name]

    def __iter__(self) -> Iterator[str]:
        names = dict.fromkeys([*self.builtin, *self._added, *sorted(plugins.declared(self.kind))])
        return (name for name in names if name in self)

    def __len__(self) -> int:
        return sum(1 for _ in self)

    def _load(self, name: str) -> None:
        """Import and validate a plug-in. A failure is recorded instead of raised."""
        try:
            loaded = plugins.load(self.kind, name)
            self._added[name] = self._validate(name, loaded)
            self._plugins[name] = plugins.describe(self.kind, name, loaded)
        except PluginError as error:
            self._errors[name] = str(error)

    def plugin(self, name: str) -> Plugin | None:
        """Return the record of the plug-in that provides a name, or None for a built-in."""
        cls = self.get(name)
        # Importing one fault of a package also registers its other faults, bypassing their entry points.
        is_foreign = isinstance(cls, type) and not cls.__module__.startswith(("faults.", "runner."))
        if is_foreign and name not in self._plugins and name in plugins.declared(self.kind):
            self._load(name)
        return self._plugins.get(name)

    def problem(self, name: str) -> str:
        """Explain why an installed plug-in cannot be used; return an empty string if it is usable or not
        installed.
        """
        if name not in plugins.declared(self.kind) or self.plugin(name):
            return ""
        cause = self._errors.get(name, "a built-in has the same name")
        source = plugins.source_of(self.kind, name)
        return f"{self.kind} '{name}' from {source} cannot be used: {cause}; fix or uninstall the package"


def modules_of(package: str) -> list[str]:
    """Return the names of a package's modules, without its subpackages."""
    modules = pkgutil.iter_modules(import_module(package).__path__)
    return [f"{package}.{module.name}" for module in modules if not module.ispkg]


def import_all(package: str) -> list[ModuleType]:
    """Import and return the modules of a package, whose definitions register themselves."""
    return [import_module(module) for module in modules_of(package)]


class LazyRegistry[Class](Mapping[str, Class]):
    """The classes of ``package`` by the class argument ``keyword``: ``class Kill(Fault, kind="kill")``.

    ``known`` is the mapping in which classes register, including classes from other packages. Any lookup
    imports all modules that declare a duplicate name, so that registration reports the conflict. With
    ``literal``, every name appears in a class header, so looking up an unknown name imports nothing.
    With ``nested``, the subpackages are searched too.
    """

    def __init__(
        self,
        package: str,
        keyword: str,
        known: Mapping[str, Class],
        *,
        literal: bool = False,
        nested: bool = False,
    ) -> None:
        """Store the settings without importing anything.

        ``known`` is the mapping in which classes register when they are imported. ``literal`` means that
        every name appears in a class header, so an unknown name is rejected without importing all modules.
        """
        self._package, self._keyword, self._known = package, keyword, known
        self._literal, self._nested = literal, nested

    def __getitem__(self, name: str) -> Class:
        """Return the class with this name, importing as few modules as possible. Raises KeyError.

        A class registers itself in ``_known`` when its module is imported. First import the modules whose
        source has the name in a class header. If the name is still unknown, import all modules.
        """
        for module in self._declaring.get(name, ()):
            import_module(module)
        # With ``literal``, every name is in a class header, so importing more modules would find nothing.
        # But if no header was found at all, the sources may be unreadable.
        headers_list_all_names = self._literal and bool(self._declaring)
        if name not in self._known and not headers_list_all_names:
            self._import_all()
        return self._known[name]

    def __iter__(self) -> Iterator[str]:
        self._import_all()
        return iter(sorted(self._known))

    def __len__(self) -> int:
        self._import_all()
        return len(self._known)

    @cached_property
    def _modules(self) -> list[str]:
        if not self._nested:
            return modules_of(self._package)
        modules = pkgutil.walk_packages(import_module(self._package).__path__, f"{self._package}.")
        return [module.name for module in modules if not module.ispkg]

    @cached_property
    def _declaring(self) -> Mapping[str, list[str]]:
        """The modules whose source declares each name. Unreadable sources are skipped."""
        header = re.compile(rf"^class \w+\([^)]*\b{self._keyword} *= *[\"'](\w+)[\"']".encode(), re.MULTILINE)
        modules_by_name: dict[str, list[str]] = {}
        for module in self._modules:
            package, _, stem = module.rpartition(".")
            try:
                text = pkgutil.get_data(package, f"{stem}.py") or b""
            except OSError:
                continue
            for name in header.findall(text):
                modules_by_name.setdefault(name.decode(), []).append(module)
        # Import the modules that declare the same name, so that their registration reports the conflict.
        for modules in modules_by_name.values():
            if len(modules) > 1:
                for module in modules:
                    import_module(module)
        return modules_by_name

    def _import_all(self) -> None:
        for module in self._modules:
            import_module(module)
