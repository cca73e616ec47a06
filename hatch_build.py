"""Build hook: adds the example scenarios and an ordered list of packages to a wheel.

Chaos Toolkit looks for an extension in the first package that the metadata names. The build backend names
none: then a wheel's have no order, and an editable install has none at all.
"""

import tempfile
from pathlib import Path
from typing import Any

from hatchling.builders.hooks.plugin.interface import BuildHookInterface

PACKAGES = ("runner", "faults", "seatrial")


class TopLevel(BuildHookInterface):  # type: ignore[type-arg]
    """Puts ``top_level.txt`` beside the metadata, and the examples into the package."""

    def initialize(self, version: str, build_data: dict[str, Any]) -> None:
        """Write the file and include it, whatever kind of wheel is built."""
        self._folder = tempfile.TemporaryDirectory()
        names = Path(self._folder.name) / "top_level.txt"
        names.write_text("".join(f"{name}\n" for name in PACKAGES))
        archive_path = f"{self.build_config.builder.artifact_project_id}.dist-info/{names.name}"
        for kind in ("force_include", "force_include_editable"):
            build_data[kind][str(names)] = archive_path
        build_data["force_include"].update(self._examples())

    def _examples(self) -> dict[str, str]:
        """Map each example file to its path in the wheel, leaving out what git ignores."""
        folder = Path(self.root, "scenarios")
        return {
            str(file): f"runner/examples/{file.relative_to(folder).as_posix()}"
            for file in sorted(folder.rglob("*"))
            if file.is_file() and not self.build_config.path_is_excluded(str(file.relative_to(self.root)))
        }

    def finalize(self, version: str, build_data: dict[str, Any], artifact_path: str) -> None:
        """Take the file away again."""
        self._folder.cleanup()
