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
from runner.scenario.files.plain_arguments import SYSTEM_FOLDERS, plain_arguments

MAX_FILES = 10_000
"""The most files that are followed from one command or listed in one folder."""
SYSTEM = ("/usr/bin/", "/bin/")
_MAX_BASES = 32
_SCRIPT_BYTES = 1 << 20
_VIRTUAL = ("/proc/", "/sys/", "/dev/", "/run/")
_TOKEN = re.compile(r"""[^\s=,;:&|<>()'"`@]+""")
_SEPARATOR = re.compile(r"[\n;&|()`]")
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
        """Scan the command line ``words``. ``python_path`` has the initial import path of Python scripts."""
        self.files: set[str] = set()
        self.folders: set[str] = set()
        self._folder, self._search = folder, search
        self._working_dirs = [folder]
        """The possible working directories."""
        self._python_path = list(python_path)
        self._sourced: set[str] = set()
        self._modules: set[str] = set()
        """The imported files, as opposed to main scripts."""
        self._found: dict[tuple[str, str], list[str]] = {}
        """(Module, folder) → its files."""
        # One script can extend the search paths of another, so scan again until the paths stop growing.
        previous_size = -1
        while previous_size != self._search_state_size():
            previous_size = self._search_state_size()
            self._follow(words)

    def _search_state_size(self) -> int:
        """Return the total number of search paths and sourced files; it grows until a fixed point."""
        return len(self._working_dirs) + len(self._python_path) + len(self._sourced)

    def _follow(self, argv: list[str]) -> None:
        """Collect in ``files`` everything that the command line names, directly or through scripts."""
        text = " ".join(argv)
        pending = [
            *self._shell_dependencies(text, self._folder, argv),
            *self._python_dependencies("\n".join(argv), self._folder),
        ]
        self.files = set()
        while pending and len(self.files) < MAX_FILES:
            if (path := pending.pop()) not in self.files:
                self.files.add(path)
                pending += self._dependencies(path)

    def _dependencies(self, path: str) -> list[str]:
        """Return the files that a shell or Python script uses; none for any other file."""
        is_shell = path in self._sourced or path.endswith(".sh")
        # System programs and the launchers of version managers, such as pyenv, are not followed.
        if path.startswith(SYSTEM) or _SHIM.search(path) or not (is_shell or is_program(path)):
            return []
        try:
            with open(path, encoding="utf-8", errors="replace") as file:
                first_line = file.readline(200)
                shebang = first_line if first_line.startswith("#!") else ""
                is_script = shebang or is_shell or path.endswith(".py")
                text = first_line + file.read(_SCRIPT_BYTES) if is_script else ""
        except OSError:
            return []
        if path.endswith(".py") or "python" in shebang:
            if path not in self._modules:  # Python searches the folder of the main script
                _add_search_paths(self._python_path, [os.path.dirname(path)])
            return self._python_dependencies(text, os.path.dirname(path))
        if is_shell or re.search(r"sh\b", shebang):
            # Comments and the targets of output redirections name no inputs, so they are removed first.
            return self._shell_dependencies(_NOT_READ.sub("", text), os.path.dirname(path))
        return []

    def _shell_dependencies(self, text: str, script_folder: str, argv: Sequence[str] = ()) -> list[str]:
        """Return the files that the shell code ``text`` uses: any of its words that names an existing file.

        ``text`` is a script in ``script_folder``, or a command line if its ``argv`` is given. The files of a
        ``python -m MODULE`` call are included, and so are programs on the PATH if that search is enabled.

        Also record the folders that the code names, and what it changes for other scripts: the working
        directory, the sourced files and the Python import path.
        """
        self._add_working_dirs(text, script_folder)
        bases = [*self._working_dirs, script_folder]  # the folders from which a relative path may start
        sourced_names = _path_tokens(" ".join(_SOURCE.findall(text)))
        self._sourced.update(self._candidate_paths(sourced_names, bases))
        self._add_import_paths(text, script_folder)

        tokens = _TOKEN.findall(text)
        names = [*argv, *tokens] if argv else _path_tokens(text)
        paths = self._candidate_paths(names, bases)
        # A script's folders count only below the working folder, but those on the command line always do.
        self.folders.update(
            path
            for path in paths
            if os.path.isdir(path) and path not in bases and (argv or self._is_local(path))
        )

        files = list(filter(os.path.isfile, paths))
        if self._search:
            # In ``reth node --dev``, the word is a subcommand and not Node.js, which needs a script.
            is_subcommand = "node" in argv[1:2] and not re.search(r"\.[cm]?[jt]s\b", text)
            commands = [argv] if argv else map(_TOKEN.findall, _SEPARATOR.split(text.replace("\\\n", " ")))
            plain = plain_arguments(commands, self._folder)
            files += (
                path
                for path in _programs_on_path(
                    name for name in names if not (is_subcommand and name == "node")
                )
                if not (os.path.basename(path) in plain and path.startswith(SYSTEM_FOLDERS))
            )
        for option, module in pairwise(tokens):
            if option == "-m":
                files += self._main_module_files(module, script_folder, named_files=files)
        return files

    def _add_working_dirs(self, text: str, script_folder: str) -> None:
        """Add each target of ``cd`` in a shell script to the possible working directories."""
        for target in _CD.findall(text):
            paths = self._candidate_paths(_path_tokens(target), [self._folder, script_folder])
            _add_search_paths(self._working_dirs, filter(os.path.isdir, paths))

    def _main_module_files(self, module: str, script_folder: str, named_files: Sequence[str]) -> list[str]:
        """Return the files that ``python -m MODULE`` runs.

        A local module takes precedence over one installed with a Python interpreter among ``named_files``.
        """
        main_module = f"{module}.__main__"
        local_files = self._module_files(main_module, self._import_roots(script_folder))
        return local_files or self._module_files(main_module, list(_site_packages(named_files)))

    def _python_dependencies(self, text: str, script_folder: str) -> list[str]:
        """Return the files of the modules that Python source code imports."""
        self._add_import_paths(text, script_folder)
        files, roots = [], self._import_roots(script_folder)
        # For example, "/venv/lib/site-packages/node/cli" is a folder of the installed package "node".
        environment, site_packages, path_in_site = script_folder.partition("/site-packages/")
        is_installed = bool(site_packages)  # the script belongs to an installed package
        own_package = path_in_site.partition("/")[0]
        # In ``from ..a import b, c``, the dots are "..", the package is "a", and "b, c" are imported.
        for dots, package, imported in _IMPORT.findall(text):
            for name in re.findall(r"[\w.*]+", imported):
                module = f"{package}.{name}".strip(".")
                if dots:  # a relative import, in which each further dot goes up one folder
                    search_folders = [script_folder + "/.." * (len(dots) - 1)]
                elif is_installed and module.partition(".")[0] == own_package:
                    # Other installed packages are not followed, but the script's own package is.
                    search_folders = [environment + site_packages]
                else:
                    search_folders = roots
                files += self._module_files(module, search_folders)
        return files

    def _add_import_paths(self, text: str, script_folder: str) -> None:
        """Add the folders that the text puts on ``PYTHONPATH`` or ``sys.path`` to the import path."""
        paths = self._candidate_paths(
            _path_tokens(" ".join(_IMPORT_PATH.findall(text))), [*self._working_dirs, script_folder]
        )
        _add_search_paths(self._python_path, filter(os.path.isdir, paths))

    def _import_roots(self, script_folder: str) -> list[str]:
        """Return the folders in which Python may look for a script's imports."""
        return self._candidate_paths([".", script_folder, *self._python_path], self._working_dirs)

    def _module_files(self, name: str, roots: Sequence[str]) -> list[str]:
        """Return the files of a dotted module name and its parent packages, below the folders ``roots``."""
        files = [file for root in roots for file in self._files_below(name, root)]
        self._modules.update(files)
        return files

    def _files_below(self, module: str, root: str) -> list[str]:
        if (module, root) not in self._found:
            package, stem = module.rpartition(".")[0], module.replace(".", "/")
            own = self._candidate_paths([f"{stem}.py", f"{stem}/__init__.py"], [root])
            parents = self._files_below(package, root) if package else []
            self._found[module, root] = [*parents, *filter(os.path.isfile, own)]
        return self._found[module, root]

    def _candidate_paths(self, names: Iterable[str], bases: Sequence[str]) -> list[str]:
        """Join each name to each base folder, leaving out virtual file systems such as ``/proc``."""
        paths = dict.fromkeys(os.path.abspath(os.path.join(base, name)) for name in names for base in bases)
        return [
            path for path in paths if not f"/{path.lstrip('/')}".startswith(_VIRTUAL) or self._is_local(path)
        ]

    def _is_local(self, path: str) -> bool:
        """Return whether a path is the command's working folder or lies below it."""
        return f"{path}/".startswith(f"{self._folder}/")


def _path_tokens(text: str) -> list[str]:
    """Return the words of a script; ``$HERE/node`` also counts as ``./node``."""
    tokens = _TOKEN.findall(text)
    return [*tokens, *(f"./{token.partition('/')[2]}" for token in tokens if token[0] in "$/")]


def _add_search_paths(search_paths: list[str], paths: Iterable[str]) -> None:
    """Append the new paths to ``search_paths``, up to ``_MAX_BASES`` entries in total."""
    new_paths = [path for path in paths if path not in search_paths]
    free_slots = max(0, _MAX_BASES - len(search_paths))
    search_paths += new_paths[:free_slots]


def _site_packages(files: Sequence[str]) -> Iterator[str]:
    """Yield the ``site-packages`` folders of the Python interpreters among ``files``."""
    for file in files:
        prefix, interpreter, _ = file.rpartition("/bin/python")
        if interpreter:
            yield from glob.glob(f"{glob.escape(prefix)}/lib/python*/site-packages")


def _programs_on_path(names: Iterable[str]) -> list[str]:
    """Return the paths of the programs that PATH provides for those names that have no slash."""
    bare_names = sorted({name for name in names if "/" not in name})
    return [path for name in bare_names if (path := shutil.which(name, path=program_lookup.path()))]
