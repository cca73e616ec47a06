"""Find the files and folders that a command uses, by reading its shell and Python scripts."""

from __future__ import annotations

import glob
import os
import re
import shutil
from collections.abc import Iterable, Iterator, Sequence
from itertools import pairwise

from faults.agent.processes.executables import is_program
from runner.networks import program_lookup

MAX_FILES = 10_000
"""The most files that are followed from one command or listed in one folder."""
SYSTEM = ("/usr/bin/", "/bin/")
_MAX_BASES = 32
_SCRIPT_BYTES = 1 << 20
_VIRTUAL = ("/proc/", "/sys/", "/dev/", "/run/")
_TOKEN = re.compile(r"""[^\s=,;:&|<>()'"`@]+""")
_IMPORT = re.compile(
    r"(?:^|[;:])[ \t]*(?:from[ \t]+(\.*)([\w.]*)[ \t]+)?import[ \t]+(\([^)]*|[\w., *]+)", re.MULTILINE
)
_SHIM = re.compile(r"/\.?(pyenv|rbenv|nodenv|asdf|mise)/shims/[^/]+$")
"""A version manager's launcher, which leads to the manager's code and not to the node's."""
_CD = re.compile(r"\b(?:cd|pushd)[ \t]+([^\n;&|]+)")
_SOURCE = re.compile(r"(?:^|[\s;&|])(?:\.|source)[ \t]+([^\n;&|]+)")
_IMPORT_PATH = re.compile(r"(?:PYTHONPATH=|sys\.path\b)([^\n;]+)")
_NOT_READ = re.compile(r"(?:^|[ \t])#.*|>[ \t]*[^\s;&|]+", re.MULTILINE)
"""Shell comments, and the targets of output redirections."""


class CommandFiles:
    """The ``files`` and ``folders`` of a command that runs in ``folder``. ``search``: also look in PATH."""

    def __init__(self, words: list[str], folder: str, *, search: bool, python_path: Sequence[str]) -> None:
        self.files: set[str] = set()
        self.folders: set[str] = set()
        self._folder, self._search = folder, search
        self._bases = [folder]
        """The possible working directories."""
        self._python_path = list(python_path)
        self._sourced: set[str] = set()
        self._modules: set[str] = set()
        size = -1
        while size != self._size():  # one script can extend the search paths of another
            size = self._size()
            self._follow(words)

    def _size(self) -> int:
        return len(self._bases) + len(self._python_path) + len(self._sourced)

    def _follow(self, words: list[str]) -> None:
        text = " ".join(words)
        pending = [
            *self._of_shell(text, self._folder, words),
            *self._of_python("\n".join(words), self._folder),
        ]
        self.files = set()
        while pending and len(self.files) < MAX_FILES:
            if (path := pending.pop()) not in self.files:
                self.files.add(path)
                pending += self._dependencies(path)

    def _dependencies(self, path: str) -> list[str]:
        is_shell = path in self._sourced or path.endswith(".sh")
        if path.startswith(SYSTEM) or _SHIM.search(path) or not (is_shell or is_program(path)):
            return []
        try:
            with open(path, encoding="utf-8", errors="replace") as file:
                first = file.readline(200)
                shebang = first if first.startswith("#!") else ""
                text = first + file.read(_SCRIPT_BYTES) if shebang or is_shell or path.endswith(".py") else ""
        except OSError:
            return []
        if path.endswith(".py") or "python" in shebang:
            if path not in self._modules:  # Python searches the folder of the main script
                _extend(self._python_path, [os.path.dirname(path)])
            return self._of_python(text, os.path.dirname(path))
        if is_shell or re.search(r"sh\b", shebang):
            return self._of_shell(_NOT_READ.sub("", text), os.path.dirname(path))
        return []

    def _of_shell(self, text: str, here: str, words: Sequence[str] = ()) -> list[str]:
        """Return the files that a script names, or a command line if its ``words`` are given."""
        for target in _CD.findall(text):
            _extend(self._bases, filter(os.path.isdir, self._paths(_names(target), [self._folder, here])))
        bases = [*self._bases, here]
        self._sourced.update(self._paths(_names(" ".join(_SOURCE.findall(text))), bases))
        self._add_import_paths(text, here)
        tokens = _TOKEN.findall(text)
        names = [*words, *tokens] if words else _names(text)
        paths = self._paths(names, bases)
        self.folders.update(
            p for p in paths if os.path.isdir(p) and p not in bases and (words or self._is_local(p))
        )
        files = list(filter(os.path.isfile, paths))
        if self._search:
            bare = {name for name in names if "/" not in name}
            files += filter(None, (shutil.which(name, path=program_lookup.path()) for name in sorted(bare)))
        for module in (name for option, name in pairwise(tokens) if option == "-m"):
            local = self._module(f"{module}.__main__", self._roots(here))
            files += local or self._module(f"{module}.__main__", list(_site_packages(files)))
        return files

    def _of_python(self, text: str, here: str) -> list[str]:
        self._add_import_paths(text, here)
        files, roots = [], self._roots(here)
        site, marker, inside = here.partition("/site-packages/")
        for dots, package, listed in _IMPORT.findall(text):
            for name in re.findall(r"[\w.*]+", listed):
                module = f"{package}.{name}".strip(".")
                if dots:
                    files += self._module(module, [here + "/.." * (len(dots) - 1)])
                elif marker and module.partition(".")[0] == inside.partition("/")[0]:
                    files += self._module(module, [site + marker])
                else:
                    files += self._module(module, roots)
        return files

    def _add_import_paths(self, text: str, here: str) -> None:
        paths = self._paths(_names(" ".join(_IMPORT_PATH.findall(text))), [*self._bases, here])
        _extend(self._python_path, filter(os.path.isdir, paths))

    def _roots(self, here: str) -> list[str]:
        return self._paths([".", here, *self._python_path], self._bases)

    def _module(self, name: str, roots: Sequence[str]) -> list[str]:
        """Return the files of a dotted module name, including those of its parent packages."""
        parts = name.split(".")
        stems = ["/".join(parts[:end]) for end in range(1, len(parts) + 1)]
        names = [stem + suffix for stem in stems for suffix in (".py", "/__init__.py")]
        files = list(filter(os.path.isfile, self._paths(names, roots)))
        self._modules.update(files)
        return files

    def _paths(self, names: Iterable[str], bases: Sequence[str]) -> list[str]:
        paths = dict.fromkeys(os.path.abspath(os.path.join(base, name)) for name in names for base in bases)
        return [path for path in paths if not path.startswith(_VIRTUAL) or self._is_local(path)]

    def _is_local(self, path: str) -> bool:
        return f"{path}/".startswith(f"{self._folder}/")


def _names(text: str) -> list[str]:
    """Return the words of a script; ``$HERE/node`` also counts as ``./node``."""
    tokens = _TOKEN.findall(text)
    return [*tokens, *(f"./{token.partition('/')[2]}" for token in tokens if token[0] in "$/")]


def _extend(known: list[str], paths: Iterable[str]) -> None:
    known += [path for path in paths if path not in known][: max(0, _MAX_BASES - len(known))]


def _site_packages(files: Sequence[str]) -> Iterator[str]:
    for prefix, marker, _ in (file.rpartition("/bin/python") for file in files):
        if marker:
            yield from glob.glob(f"{glob.escape(prefix)}/lib/python*/site-packages")
