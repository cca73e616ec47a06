"""The mock node with a data folder, which its new version migrates.

    migrating_node.py DATA BEHAVIOUR NAME FOLDER [DEFECT]...

BEHAVIOUR is ``old``, or how the new version migrates: ``safe``, ``one-way`` (the old version then refuses the
data), or ``fragile`` (it never starts again if it is killed meanwhile).
"""

import json
import runpy
import sys
import time
from pathlib import Path

MOCK = Path(__file__).parents[1] / "builders/mock_node.py"


def nodes(behaviour: str, *defects: str) -> dict:
    """Return ``network.nodes`` for one node, whose first version has no name."""

    def run(*words: str) -> list[str]:
        return ["python3", "-S", __file__, "$data", words[0], "$name", "$run/mock", *words[1:]]

    versions = {"new": {"run": run(behaviour, *defects)}}
    return {
        "count": 1,
        "run": run("old"),
        "versions": versions,
        "ports": {"api": 8000},
        "ready": {"port": 8000},
    }


def main(data: Path, behaviour: str) -> None:
    marker, done = data / "migrating", data / "migrated"
    if behaviour == "old" and done.exists() and json.loads(done.read_text()) == "one-way":
        sys.exit("fatal: unknown format")
    if behaviour == "fragile" and marker.exists():
        sys.exit("fatal: the data is half migrated")
    if behaviour != "old" and not done.exists():
        marker.write_text(json.dumps(behaviour))
        time.sleep(0.5)
        marker.rename(done)
    runpy.run_path(str(MOCK))["main"](*sys.argv[3:])


if __name__ == "__main__":
    main(Path(sys.argv[1]), sys.argv[2])
