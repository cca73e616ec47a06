"""How a node was started, compared by content: its programs, arguments, environment and files.

The values may be secrets, so they stay in memory. Wherever a difference is possible, the launches differ.
"""

from __future__ import annotations

import glob
import os
import re
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from itertools import chain, islice
from pathlib import Path

from faults.agent.processes.executables import SCRIPTS
from runner.engine.input_hashes import FOLDER_BYTES, digest
from runner.engine.programs import code_files
from runner.engine.programs.code_files import Process, sha256_of

_SHELL_STATE = frozenset({"_", "PWD", "OLDPWD", "SHLVL", "PYENV_DIR"})
_CONFIGURATION = re.compile(
    r"\.(toml|ya?ml|conf|config|cfg|ini|properties|env|xml)$|(conf|genesis|settings|spec|param)[^/]*\.json$"
)
_PLUGIN = re.compile(r"\.(wasm|so[.\d]*)$")
_APPENDED = re.compile(r">>\s*\S+")
_STATE = re.compile(r"(?<![a-z])(log|pid|lock)")
_MAX_ENTRIES, _MAX_DEPTH, _MAX_BYTES = 2000, 3, 1 << 20


@dataclass(frozen=True)
class Place:
    """The folders of a node. ``readable`` gives the path at which the runner can read one of its files."""

    project: str
    run: str
    data: str
    readable: Callable[[str], str] = str


@dataclass(frozen=True)
class _Word:
    """A part of an argument or variable. ``path`` is what it names, and ``sha256`` that file's content."""

    text: str
    path: str = ""
    sha256: str = ""


@dataclass(frozen=True)
class _Command:
    code: frozenset[str]
    words: Sequence[_Word]
    libraries: frozenset[str]
    beside: frozenset[str] | None
    """The files that it may load from its own folder; None if it has no such folder."""


@dataclass
class Launch:
    """One inspection of a node's processes."""

    place: Place
    commands: list[_Command] = field(default_factory=list)
    wrappers: set[str] = field(default_factory=set)
    """The programs that supervise the node, other than shells. Their arguments only select what it runs."""
    configuration: dict[str, str] = field(default_factory=dict)
    """The files that a start script may have put in place for the node."""
    outputs: set[str] = field(default_factory=set)
    """The files that the node writes, whose content is state."""
    is_hidden: bool = False
    """Whether a process title has overwritten arguments or variables."""

    @classmethod
    def of(cls, processes: Sequence[Process], place: Place, commands: Sequence[str]) -> Launch:
        """Read the files that the processes name. ``commands`` has the words of each version's ``run``."""
        launch = cls(place, outputs={path for process in processes for path in process["writes"]})
        for process in processes:
            if process["role"] != "wrapper":
                launch.commands.append(launch._command(process))
                launch.is_hidden |= process["is_hidden"]
            elif not process["is_shell"]:
                launch.wrappers.update(sha256 for _, sha256 in process["programs"])
        names = filter(_CONFIGURATION.search, _near_top(place.readable(place.data)))
        paths = [*(os.path.join(place.data, name) for name in names), *_named_by_scripts(commands, place)]
        launch.configuration = {path: sha256_of(place.readable(path)) for path in paths}
        return launch

    def learn_outputs(self, earlier: Launch) -> None:
        """Mark the files that have changed since an earlier inspection of the same processes."""
        before, now = earlier._files(), self._files()
        self.outputs |= earlier.outputs | {
            path for path in {*before, *now} if before.get(path) != now.get(path)
        }

    def is_same_as(self, other: Launch) -> bool:
        """Return whether two launches of one node differ in nothing but the paths of equal files."""
        outputs = self.outputs | other.outputs
        names = (self.configuration.keys() | other.configuration.keys()) - outputs
        if self.wrappers != other.wrappers or any(
            self.configuration.get(name) != other.configuration.get(name) for name in names
        ):
            return False
        return all(
            any(self._match(command, counterpart, outputs) for counterpart in second.commands)
            for first, second in ((self, other), (other, self))
            for command in first.commands
        )

    def _files(self) -> dict[str, str]:
        named = {word.path: word.sha256 for one in self.commands for word in one.words if word.sha256}
        return named | self.configuration

    def _command(self, process: Process) -> _Command:
        names, hashes = zip(*process["programs"], strict=True)
        modules = code_files.modules(process, self.place.project)
        files = (file for path in modules for file in code_files.code_in(path))
        variables = (f"{name}={value}" for name, value in process["env"].items() if name not in _SHELL_STATE)
        # The packages of a virtual environment follow from the interpreter's path.
        prefix = Path(names[0]).parent.parent
        packages = prefix.glob("lib/*/site-packages") if (prefix / "pyvenv.cfg").exists() else ()
        texts = [*process["argv"][1:], "\0", *sorted(variables), process["folders"][0], process["stdin"]]
        words = self._words([*texts, *map(str, packages)], process)
        folder = code_files.release_folder(names[1] if names[1:] else names[0])
        return _Command(
            code=frozenset({*hashes, *map(sha256_of, files)}),
            words=[*words, _Word(process["limits"])],
            libraries=frozenset(map(sha256_of, code_files.libraries(process))),
            beside=_installed(folder, is_script=len(names) > 1) if self._is_release(folder) else None,
        )

    def _words(self, texts: Iterable[str], process: Process) -> Iterator[_Word]:
        """Split texts where a path can begin, as in ``--config=a.toml`` and ``a.jar:lib/*``."""
        read = self.place.readable
        for text in (part for whole in texts for part in (*re.split(r"([=:,@])", whole), " ")):
            name = text.removesuffix("*") if text.endswith("/*") else text
            paths = (os.path.join(folder, name) for folder in process["folders"] if name.strip(" \0"))
            path = next((os.path.realpath(one) for one in paths if os.path.exists(read(one))), "")
            if path.startswith(("/proc/", "/sys/")) or (os.path.isdir(read(path)) and "/" not in text):
                path = ""  # a plain word is rarely meant as a folder
            is_input = path not in self.outputs and _is_small(read(path), FOLDER_BYTES)
            yield _Word(text, path, sha256_of(read(path)) if is_input else "")

    def _match(self, one: _Command, other: _Command, outputs: set[str]) -> bool:
        return (
            one.code == other.code
            # Libraries are loaded on demand.
            and (one.libraries <= other.libraries or other.libraries <= one.libraries)
            and (one.beside is None or other.beside is None or one.beside == other.beside)
            and len(one.words) == len(other.words)
            and all(self._is_equal(a, b, outputs) for a, b in zip(one.words, other.words, strict=True))
        )

    def _is_equal(self, one: _Word, other: _Word, outputs: set[str]) -> bool:
        if not (one.path and other.path) or {one.path, other.path} & outputs:
            return one.text == other.text
        if one.sha256 or other.sha256:
            return one.sha256 == other.sha256
        if one.path == other.path:
            return True
        folders = one.path, other.path
        if not all(os.path.isdir(folder) and self._is_release(folder) for folder in folders):
            return False
        return len({digest(folder, folder_bytes=FOLDER_BYTES) for folder in folders}) == 1

    def _is_release(self, folder: str) -> bool:
        is_state = Path(folder).is_relative_to(self.place.run)
        return not is_state and code_files.is_own_folder(folder, self.place.project)


def _near_top(folder: str) -> Iterator[str]:
    """Return the relative paths of the first entries of a folder, level by level."""
    patterns = ("/".join("*" * depth) for depth in range(1, _MAX_DEPTH + 1))
    levels = (glob.iglob(pattern, root_dir=folder, include_hidden=True) for pattern in patterns)
    return islice(chain.from_iterable(levels), _MAX_ENTRIES)


def _installed(folder: str, *, is_script: bool) -> frozenset[str]:
    """Hash the configuration and the plug-ins in a program's folder, and a script's further code."""
    return frozenset(
        sha256_of(os.path.join(folder, name))
        for name in _near_top(folder)
        if _CONFIGURATION.search(name) or _PLUGIN.search(name) or (is_script and Path(name).suffix in SCRIPTS)
    )


def _named_by_scripts(commands: Sequence[str], place: Place) -> Iterator[str]:
    """Return the small files that the commands or their scripts name, also after a variable such as $data."""
    texts = [*commands]
    for path in filter(_is_small, (os.path.join(place.project, word) for word in commands)):
        with suppress(OSError):
            content = Path(path).read_bytes()
            texts += [os.fsdecode(content)] if content.startswith(b"#!") or path.endswith(".sh") else []
    words = set(re.findall(r"[\w.+-]+(?:/[\w.+-]+)*", _APPENDED.sub("", "\n".join(texts))))
    names = {name for word in words for name in (word, word.partition("/")[2]) if not _STATE.search(name)}
    paths = (os.path.join(folder, name) for folder in (place.data, place.project) for name in names)
    return (os.path.normpath(path) for path in paths if _is_small(place.readable(path)))


def _is_small(path: str, limit: int = _MAX_BYTES) -> bool:
    with suppress(OSError):
        return os.path.isfile(path) and os.path.getsize(path) <= limit
    return False
