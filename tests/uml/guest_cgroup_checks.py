"""Checks of cgroup v2 resource limits, run inside User-Mode Linux.

``init`` starts this script with the results folder. Resource-hungry processes run in cgroups arranged as by a
service manager. Each check's measurements go to ``results.json`` for pytest to assert on.
"""

from __future__ import annotations

import json
import os
import subprocess
import sys
import time
import traceback
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any

from faults.agent import tcp_resets
from faults.agent.conditions.dns import reconciler
from faults.agent.conditions.limits import cgroups
from faults.agent.conditions.limits.node_limits import NodeLimits
from faults.agent.kernel.cgroup_hierarchies import find

TOP = Path("/sys/fs/cgroup")
SHOWN = ("cgroup.subtree_control", "cgroup.procs", "cpu.max", "memory.max", "io.max")
BUSY = "while True: pass"
GREEDY = (
    "import time\nheld = []\nwhile True:\n    held.append(bytearray(b'x') * (1 << 18)); time.sleep(0.005)"
)


class UndoRecords:
    """Undo records in a list."""

    def __init__(self) -> None:
        self.open: dict[int, dict[str, Any]] = {}
        self._last = 0

    def record_undo(self, what: str, **fields: Any) -> int:
        self._last += 1
        self.open[self._last] = json.loads(json.dumps({"what": what, **fields}))
        return self._last

    def done(self, number: int) -> None:
        self.open.pop(number, None)


def tree() -> dict[str, Any]:
    """List all cgroups with their delegated controllers, limits and processes, except kernel threads."""
    found = {}
    for folder, _, files in os.walk(TOP):
        texts = {name: Path(folder, name).read_text().split() for name in SHOWN if name in files}
        if folder == str(TOP):
            texts.pop("cgroup.procs")
        found[folder] = {name: sorted(words) if "procs" in name else words for name, words in texts.items()}
    return found


class Service:
    """An externally created cgroup with processes."""

    def __init__(self, name: str, *programs: str, **limits: str) -> None:
        self.folder = TOP / name
        self.folder.mkdir()
        for file, value in limits.items():
            (self.folder / file.replace("_", ".")).write_text(value)
        self.programs = [subprocess.Popen([sys.executable, "-S", "-c", text]) for text in programs]
        for one in self.programs:
            (self.folder / "cgroup.procs").write_text(str(one.pid))

    @property
    def pids(self) -> list[int]:
        return [one.pid for one in self.programs if one.poll() is None]

    def end(self) -> None:
        for one in self.programs:
            one.kill()
            one.wait()
        time.sleep(0.05)
        self.folder.rmdir()


class Check:
    """Limits on some processes."""

    def __init__(self, pids: Callable[[], list[int]], name: str = "n1") -> None:
        self.notes = UndoRecords()
        self.pids = pids
        self.starved = NodeLimits(name, cgroups.Owner.name, find(), self.notes, None)  # type: ignore[arg-type]

    def hold(self, limits: Mapping[str, Any]) -> list[str]:
        return self.starved.hold(limits, self.pids) + self.starved.settle()


def share(pid: int, seconds: float = 2.0) -> float:
    before, used = time.monotonic(), _time(pid)
    time.sleep(seconds)
    return (_time(pid) - used) / (time.monotonic() - before)


def _time(pid: int) -> float:
    fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def alone() -> dict[str, Any]:
    """The node is alone in its cgroup.

    Seatrial's cgroup goes beneath it, so that it does not become empty.
    """
    service = Service("alone", BUSY)
    before = tree()
    check = Check(lambda: service.pids)
    problems = check.hold({"cpu": 0.2})
    held = tree()
    found = {"problems": problems, "share": share(service.pids[0]), "held": list(held.keys() - before.keys())}
    found["in"] = Path(f"/proc/{service.pids[0]}/cgroup").read_text().strip()
    found["enabled"] = held[str(service.folder)]["cgroup.subtree_control"]
    found["wider"] = check.hold({"cpu": 0.5, "memory": 1 << 27})
    found["limits"] = {k: v for k, v in tree().items() if k in found["held"]}
    found["narrower"] = check.hold({"memory": 1 << 27})
    found["cpu_lifted"] = {k: v["cpu.max"] for k, v in tree().items() if k in found["held"]}
    found["left"] = check.hold({})
    found["records"] = len(check.notes.open)
    found["same"] = tree() == before
    service.end()
    return found


def beside() -> dict[str, Any]:
    """The cgroup has other processes. Seatrial's cgroup is its sibling, and inherits its narrower limits."""
    service = Service("shared", BUSY, "import time; time.sleep(1000)", cpu_max="10000 100000")
    node = service.programs[0].pid
    before = tree()
    check = Check(lambda: [node])
    problems = check.hold({"cpu": 0.5, "memory": 1 << 27})
    held = tree()
    new = list(held.keys() - before.keys())
    found = {"problems": problems, "new": new, "limits": {k: held[k] for k in new}}
    found["stranger"] = held[str(service.folder)] == {**before[str(service.folder)], "cgroup.procs": [
        str(service.programs[1].pid)
    ]}  # fmt: skip
    found["share"] = share(node)
    record = next(iter(check.notes.open.values()))
    found["undone"] = [cgroups.undo_group(record), cgroups.undo_group(record)]
    found["same"] = tree() == before
    service.end()
    return found


def two_of_ours() -> dict[str, Any]:
    """A controller that one agent enabled stays enabled until the other agent's cgroup is also removed."""
    services = [Service("one", BUSY, "import time; time.sleep(1000)"), Service("two", BUSY, BUSY)]
    before = tree()
    checks = [Check(lambda s=s: [s.programs[0].pid], f"n{i}") for i, s in enumerate(services)]
    problems = [p for check in checks for p in check.hold({"cpu": 0.1})]
    first = checks[0].hold({})
    still = share(services[1].programs[0].pid)
    second = checks[1].hold({})
    found = {"problems": problems, "first": first, "still": still, "second": second, "same": tree() == before}
    for service in services:
        service.end()
    return found


def memory() -> dict[str, Any]:
    """More than the node may have ends it."""
    service = Service("greedy", GREEDY)
    before = tree()
    check = Check(lambda: service.pids)
    problems = check.hold({"memory": 24 << 20})
    code = service.programs[0].wait(60)
    group = check.starved.group("memory")
    assert group
    events = group.get("memory.events")
    left = check.hold({})
    after = tree()
    for one in (before, after):
        one[str(service.folder)].pop("cgroup.procs")
    found = {"problems": problems, "code": code, "events": events, "left": left, "same": before == after}
    service.end()
    return found


def lacking() -> dict[str, Any]:
    """Check that missing socket destruction and missing inet tables are reported."""
    return {"resets": tcp_resets.supported(), "names": reconciler.works()}


def main() -> None:
    """Every check, then the results."""
    out = Path(sys.argv[1])
    found: dict[str, Any] = {}
    try:
        subprocess.run(["mount", "-t", "cgroup2", "none", str(TOP)], check=True)
        cgroups.Owner.claim()
        before = tree()
        found["works"] = {one: cgroups.works(one) for one in ("cpu", "memory", "blkio")}
        found["works_same"] = tree() == before
        (TOP / "cgroup.subtree_control").write_text("+cpu +memory")
        for check in (alone, beside, two_of_ours, memory, lacking):
            found[check.__name__] = check()
    except BaseException:
        found["error"] = traceback.format_exc()
    (out / "results.json").write_text(json.dumps(found))


if __name__ == "__main__":
    main()
