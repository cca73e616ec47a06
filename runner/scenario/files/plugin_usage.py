"""The plug-ins and extension files of one scenario.

The resolved scenario records them, with the text of each file, so that a stored run needs no other file.
"""

from __future__ import annotations

import hashlib
import os
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any

from faults.plugins import Plugin, PluginError
from faults.registry import Registry
from runner.limits import MAX_PLUGIN_FILE_BYTES

_FILE = "file"
"""The source of a plug-in that is the user's own file, rather than part of a package."""


class PluginUsage:
    """Collects the plug-ins that a scenario uses. ``origin`` is the metadata of a resolved scenario."""

    def __init__(self, origin: Mapping[str, Any] | None = None) -> None:
        rows = (origin or {}).get("plugins")
        # The valid plug-in records of a stored run, by kind and name.
        self._stored = {
            (row["kind"], row["name"]): row
            for row in (rows if isinstance(rows, list) else ())
            if isinstance(row, dict) and all(isinstance(row.get(key), str) for key in Plugin._fields)
        }
        # Each plug-in in use → the ``text`` and ``path`` of its file; empty if it is installed code.
        self._used: dict[Plugin, dict[str, str]] = {}
        self.warnings: list[str] = []
        self.is_resolved = bool(origin)
        """Whether the scenario is a run's stored copy, which must open with the presets that it names."""

    def stored_plugins(self) -> list[Plugin]:
        """Return the plug-ins that the resolved scenario lists."""
        return [Plugin(*(row[key] for key in Plugin._fields)) for row in self._stored.values()]

    def stored_hashes(self) -> dict[str, str]:
        """Return the hash of each stored plug-in, under a label that identifies it in any scenario.

        A file is labelled with its absolute path, because two folders can each have their own ``checks.py``.
        Earlier versions did not store that path, so their files are omitted.
        """
        return {
            f"{kind} {row.get('path', name)}": row["sha256"]
            for (kind, name), row in self._stored.items()
            if "path" in row or row["source"] != _FILE
        }

    def stored(self, kind: str, name: str) -> Plugin | None:
        """Return the resolved scenario's record of a plug-in, if any."""
        return next(
            (plugin for plugin in self.stored_plugins() if (plugin.kind, plugin.name) == (kind, name)), None
        )

    def problem(self, registry: Registry[Any], name: str) -> str:
        """Explain an unknown name if its plug-in is broken or no longer installed; otherwise return ""."""
        used = self.stored(registry.kind, name)
        missing = (
            f"{used.kind} '{name}' needs the package {used.source}, which is not installed" if used else ""
        )
        return registry.problem(name) or missing

    def add(self, plugin: Plugin | None) -> None:
        """Record the use of a plug-in; None stands for a built-in.

        Add a warning if the stored run used another version of the plug-in.
        """
        if plugin is None or plugin in self._used:
            return
        self._used[plugin] = {}
        if (stored := self.stored(plugin.kind, plugin.name)) and stored != plugin:
            change = "whose code has changed" if stored.source == plugin.source else f"not {plugin.source}"
            self.warnings.append(f"the run used {plugin.kind} '{plugin.name}' from {stored.source}, {change}")

    def stored_text(self, kind: str, name: str) -> str | None:
        """Return the resolved scenario's copy of a file, if any, and record its use."""
        row = self._stored.get((kind, name), {})
        if not isinstance(text := row.get("text"), str):
            return None
        return self._add_text(kind, name, row["source"], text, str(row.get("path", "")))

    def read(
        self, kind: str, name: str, path: Path, source: str = _FILE, *, conceal: Callable[[str], str] = str
    ) -> str:
        """Return a file's text, preferring the stored copy, and record its use. Raises PluginError.

        ``conceal`` removes the text's secrets.
        """
        from runner.input_files import decode, read_bytes

        if (text := self.stored_text(kind, name)) is not None:
            return text
        try:
            if not path.is_file():
                raise PluginError(f"'{name}' cannot be read: there is no file {path}")
            text = decode(read_bytes(path, MAX_PLUGIN_FILE_BYTES))
        except OSError as error:
            raise PluginError(f"'{name}' cannot be read: {error.strerror}") from None
        text = conceal(text)
        return self._add_text(kind, name, source, text, os.path.abspath(path) if source == _FILE else "")

    def _add_text(self, kind: str, name: str, source: str, text: str, path: str) -> str:
        """Record the use of a file, with its hash, text and path (if any), and return the text."""
        sha256 = hashlib.sha256(text.encode(errors="replace")).hexdigest()
        self._used[Plugin(kind, name, source, sha256)] = {"text": text} | ({"path": path} if path else {})
        return text

    def used(self) -> tuple[Plugin, ...]:
        """Return the recorded plug-ins, sorted."""
        return tuple(sorted(self._used))

    def metadata(self) -> dict[str, Any]:
        """Return the keys to add to the metadata of the resolved scenario."""
        rows = [plugin._asdict() | self._used[plugin] for plugin in self.used()]
        return {"plugins": rows} if rows else {}
