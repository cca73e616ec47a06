"""The test cluster by hand: ``python -m tests.cluster COMMAND``, as root.

build [READY.xz] make its programs, once (about ten minutes; Go and gcc are needed), or take ready ones
up               start it; it stays until ``down``, and tests use it
down             end it: nothing of it is left
image FILE…      give an image (of ``docker save`` or the like) to all nodes
enter NODE WORD… run a command in a node
off NODE, on NODE          loss of power, and power again
unplug NODE, plug NODE     loss of the network, and the network again
"""

from __future__ import annotations

import sys
from pathlib import Path

from tests.cluster import build, layout, lifecycle


def main(words: list[str]) -> int:
    """Do one thing; the exit code."""
    nodes = {machine.name: machine for machine in layout.MACHINES}
    match words:
        case ["build", *ready] if len(ready) < 2:
            build.build(*map(Path, ready))
        case ["up"]:
            lifecycle.keep()
            print(f"export KUBECONFIG={layout.KUBECONFIG}")
        case ["down"]:
            if not lifecycle.release():
                print("tests use it still: it ends with them")
        case ["image", *files] if files:
            for file in files:
                lifecycle.take_in(Path(file))
        case ["enter", name, *argv] if name in nodes and argv:
            print(lifecycle.enter(name, argv), end="")
        case ["off", name] if name in nodes:
            lifecycle.cut_power(nodes[name])
        case ["on", name] if name in nodes:
            lifecycle.restore_power(nodes[name])
        case ["plug" | "unplug" as how, name] if name in nodes:
            lifecycle.plug(nodes[name], into=how == "plug")
        case _:
            print(__doc__, file=sys.stderr)
            return 2
    return 0


if __name__ == "__main__":
    try:
        sys.exit(main(sys.argv[1:]))
    except (lifecycle.ClusterError, build.CannotBuild) as why:
        sys.exit(str(why))
