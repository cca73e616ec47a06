"""A client program for register workloads. Its store is the folder in its argument."""

import fcntl
import sys
from pathlib import Path

folder = Path(sys.argv[1])
folder.mkdir(parents=True, exist_ok=True)


def apply(kind: str, file: Path, values: list[str]) -> str:
    current = file.read_text() if file.exists() else None
    if kind == "read":
        return f"found {current}" if current else "missing"
    if kind == "cas" and current != values[0]:
        return "conflict"
    file.write_text(values[-1])
    return "ok"


for kind, request, key, *values in map(str.split, sys.stdin):
    with (folder / "lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        print(request, apply(kind, folder / key, values))
