"""Bootstrap that runs the agent from an archive on stdin, without writing its code to disk.

This file is passed to the host's Python as source text, followed by the archive; the rest of stdin goes to
the agent. Arguments: the archive length in bytes, then the agent's arguments. Modules are imported from
memory, also in forked children.
"""

from __future__ import annotations

import io
import os
import sys
import tarfile
from collections.abc import Iterator
from importlib.abc import SourceLoader
from importlib.machinery import ModuleSpec
from importlib.util import spec_from_loader

ROOT = "/dev/null/seatrial"
"""The virtual location of the code: a path that cannot exist on disk."""
FILES: dict[str, bytes] = {}
_READ_BYTES = 1 << 16


class Loader(SourceLoader):
    """A module loader for the in-memory ``FILES``."""

    def get_filename(self, fullname: str) -> str:
        """Return the virtual path of a module."""
        path = f"{ROOT}/{fullname.replace('.', '/')}"
        return f"{path}/__init__.py" if f"{path}/__init__.py" in FILES else f"{path}.py"

    def get_data(self, path: str) -> bytes:
        """Return a file's contents. Raises OSError."""
        try:
            return FILES[str(path)]
        except KeyError:
            raise FileNotFoundError(path) from None


class Finder:
    """A path entry finder for one virtual folder. Raises ImportError outside ``ROOT``."""

    def __init__(self, folder: str) -> None:
        if folder != ROOT and not folder.startswith(f"{ROOT}/"):
            raise ImportError
        self._folder = folder

    def find_spec(self, name: str, target: object = None) -> ModuleSpec | None:
        """Return a module's spec for ``importlib``, or None if the module does not exist."""
        path = f"{self._folder}/{name.rpartition('.')[2]}"
        if f"{path}.py" not in FILES and f"{path}/__init__.py" not in FILES:
            return None
        spec = spec_from_loader(name, Loader())
        if spec is not None and spec.submodule_search_locations is not None:
            spec.submodule_search_locations[:] = [path]
        return spec

    def iter_modules(self, prefix: str = "") -> Iterator[tuple[str, bool]]:
        """Yield (name, is_package) for each module, for ``pkgutil``."""
        relative_paths = [
            path[len(self._folder) + 1 :] for path in FILES if path.startswith(f"{self._folder}/")
        ]
        for name in sorted({path.partition("/")[0] for path in relative_paths}):
            if f"{name}/__init__.py" in relative_paths:
                yield prefix + name, True
            elif name.endswith(".py") and name != "__init__.py":
                yield prefix + name[: -len(".py")], False


def receive(length: int) -> None:
    """Read exactly ``length`` bytes of archive from stdin and make its modules importable."""
    data = bytearray()
    while len(data) < length:
        # Never read past the archive, because the rest of stdin is for the agent.
        block = os.read(0, min(length - len(data), _READ_BYTES))
        if not block:
            sys.exit(f"seatrial: only {len(data)} of {length} bytes of the agent arrived")
        data += block
    with tarfile.open(fileobj=io.BytesIO(data), mode="r:gz") as archive:
        for entry in archive:
            file = archive.extractfile(entry)
            if file is not None:
                FILES[f"{ROOT}/{entry.name}"] = file.read()
    sys.path_hooks.insert(0, Finder)
    sys.path.insert(0, ROOT)


if __name__ == "__main__":
    os.write(1, b"\n")  # a login banner may lack its final newline
    receive(int(sys.argv.pop(1)))
    from faults.agent.__main__ import main

    main()
