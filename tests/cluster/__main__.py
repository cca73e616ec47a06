"""Manual control of the test cluster: ``python -m tests.cluster COMMAND``, as root.

build [READY.xz]        build its programs once (ten minutes; needs Go and gcc), or unpack prebuilt ones
up                      start the cluster; it runs until ``down``, and tests use it
down                    stop and remove the cluster
image FILE…             load image archives (as from ``docker save``) on all nodes
enter NODE WORD…        run a command in a node
off NODE, on NODE       power a node off or on
unplug NODE, plug NODE  disconnect or reconnect a node
"""

from __future__ import annotations

import sys
from pathlib import Path

from tests.cluster import build, layout, lifecycle


def main(arguments: list[str]) -> int:
    """Run one command and return its exit code."""
    nodes = {machine.name: machine for machine in layout.MACHINES}
    match arguments:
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
