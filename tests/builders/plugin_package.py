"""Installs a plug-in package into a folder, in the layout that pip leaves in site-packages."""

from pathlib import Path

PREDICATES = '''
from seatrial import NetworkCheck, NodeCheck


class Below(NodeCheck, name="below", short="limit"):
    """Checks that the chain stays short."""

    facts = ("height",)
    limit: int = 100000
    """Greatest allowed height."""

    def check(self, facts):
        return facts["height"] <= self.limit


class Level(NetworkCheck, name="level"):
    facts = ("height",)

    def check(self, nodes):
        heights = [facts["height"] for facts in nodes.values()]
        return max(heights) == min(heights), f"heights differ by {max(heights) - min(heights)}"
'''


def install(site: Path, name: str, source: str, **groups: dict[str, str]) -> None:
    """Write the module ``name``, version 1.0. Each group maps entry point names to its attributes."""
    metadata = site / f"{name}-1.0.dist-info"
    metadata.mkdir(parents=True)
    (site / f"{name}.py").write_text(source)
    (metadata / "METADATA").write_text(f"Metadata-Version: 2.1\nName: {name}\nVersion: 1.0\n")
    lines = []
    for group, entries in groups.items():
        lines += [f"[seatrial.{group}]", *(f"{key} = {name}:{value}" for key, value in entries.items())]
    (metadata / "entry_points.txt").write_text("\n".join(lines))
