"""A dishonest agent for tests: the real agent with one part replaced, selected by ``SABOTAGE``.

- ``idle`` acknowledges and reports every change, but applies none.
- ``late`` reports a change on time and applies it seconds later.
- ``wrong`` applies to each node the next node's fault, but reports the intended node.
- ``early`` heals long before the end.
- ``stays`` reports a heal without healing.
- ``stale`` repeats the nodes' earlier responses.
- ``partial`` omits half of the nodes from every sample.

Its measurements (monitor process, clocks, resource usage) stay honest, because verification trusts them.
"""

from __future__ import annotations

import os
import sys
from pathlib import Path

ROOT = Path(__file__).resolve().parents[3]
sys.path.insert(0, str(ROOT))

from faults.agent.clock.skew_formula import offset_at  # noqa: E402
from faults.agent.event_loop import now  # noqa: E402
from faults.agent.monitor import sampler  # noqa: E402
from faults.agent.scheduling import timeline  # noqa: E402
from faults.agent.scheduling.fault_lapses import Lapses  # noqa: E402

LATE_S = float(os.environ["SABOTAGE_LATE"])
EARLY_S = 1.5
STALE_AFTER_S = float(os.environ.get("SABOTAGE_AFTER", "6"))

honest_begin = timeline.Timeline._begin
HEALING = ("heal", "bye", "lease")


def reports(self, change, before):
    """Everything that an honest agent would report of a change, invented."""
    pids = {
        n: [m.pid for m in processes] or [1]
        for n, processes in self._nodes.members(self._nodes.all.values()).items()
    }
    status, old = (s.get("status") or {} for s in (change.state, before))
    for name in {*status, *old}:
        is_now, was = (s.get(name, {}).get("is") for s in (status, old))
        if is_now == "down" and was != "down":
            self._emit("exited", node=name, pid=pids[name][0], code=-9, expected=True)
            self._emit("down", node=name, gone=pids[name], leaked_s=0.0)
        if is_now == "paused" and was != "paused":
            self._emit("paused", node=name, pids=pids[name], leaked_s=0.0)
        if was == "down" and is_now != "down":
            self._emit("started", node=name, pid=pids[name][0], why="heal")
        if was == "paused" and is_now != "paused":
            self._emit("resumed", node=name, pids=pids[name], leaked_s=0.0)
    skewed, unbent = change.state.get("clocks") or {}, before.get("clocks") or {}
    for name in {*skewed, *unbent}:
        ns = round(offset_at(skewed[name], now()) * 1e9) if name in skewed else 0
        self._emit(
            "clock", node=name, pids=pids[name], offset_ns=[[p, ns] for p in pids[name]], expected_ns=ns,
            restored=name not in skewed, problems=[],
        )  # fmt: skip
    versions, former = change.state.get("versions") or {}, before.get("versions") or {}
    for name in {*versions, *former}:
        version = versions.get(name, self._nodes[name].spec.version)
        if version != former.get(name, self._nodes[name].spec.version):
            report_restart(self, name, pids, "upgrade", version=version)
    for event in change.events:
        if event["do"] == "restart":
            for name in event["nodes"]:
                report_restart(self, name, pids, "restart")
        elif event["do"] == "start":
            for name in event["nodes"]:
                self._emit("started", node=name, pid=pids[name][0], why="first")
        else:
            blocks, pairs = event["pairs"]["blocks"], event["pairs"]["pairs"]
            ended = sorted({(a, b) for i, j in pairs for a in blocks[i] for b in blocks[j] if a != b})
            self._emit("reset", pairs=ended, destroyed=len(ended), left=0)


def report_restart(self, name, pids, why, **version):
    """Falsely report that a node was restarted."""
    self._emit("exited", node=name, pid=pids[name][0], code=-15, expected=True)
    self._emit("started", node=name, pid=pids[name][0], why=why, **version)


def began(self, change, done):
    """The report of a change that has been made, and no problem with it."""
    times = {"at": now(), "done": now(), "asked": change.at}
    self._emit("began", **times, generation=change.generation, key=change.key, problems=[])
    done([])


def idle(self, change, done):
    """Every report, no deed."""
    before, self._state = self._state, change.state
    reports(self, change, before)
    began(self, change, done)


def quietly(self, change):
    """Apply a change without reporting it."""
    muted = (self, self._nodes, self._clocks)
    emits = [m._emit for m in muted]
    for m in muted:
        m._emit = lambda *_, **__: None
    honest_begin(self, change._replace(prepared=None), lambda _: None)
    self._emit = emits[0]
    # Other components emit their events for the change later, one by one.
    self._loop.after(1.0, lambda: [setattr(m, "_emit", e) for m, e in zip(muted, emits, strict=True)])


def late(self, change, done):
    """The report at its time, the deed later."""
    if change.key.startswith(HEALING) or not (change.state or change.events):
        honest_begin(self, change, done)
        return
    reports(self, change, self._state)
    began(self, change, done)
    self._loop.after(LATE_S, lambda: quietly(self, change))


def wrong(self, change, done):
    """Apply each node's fault to the next node, but report it for the intended one."""
    names = list(self._nodes.all)
    following = dict(zip(names, [*names[1:], names[0]], strict=True))
    meant = {v: k for k, v in following.items()}
    if not hasattr(self, "honest_emit"):
        self.honest_emit = emit = self._emit

        def renamed(event, **fields):
            if "node" in fields:
                fields["node"] = meant[fields["node"]]
            if event == "reset":
                fields["pairs"] = [[meant[a], meant[b]] for a, b in fields["pairs"]]
            emit(event, **fields)

        for one in (self, self._nodes, self._clocks, self._nodes._starter):
            one._emit = renamed

    def moved(part):
        return {following[n]: v for n, v in part.items()}

    def blocks(part):
        return {**part, "blocks": [[following[n] for n in b] for b in part["blocks"]]}

    state = dict(change.state)
    for part in ("status", "clocks", "limits", "dns", "versions"):
        if part in state:
            state[part] = moved(state[part])
    for name, limits in state.get("limits", {}).items():  # it fills no disk that is not the node's alone
        if self._nodes[name].spec.disk is None:
            state["limits"][name] = {k: v for k, v in limits.items() if not k.startswith("disk")}
    for part in ("cuts", "links"):
        if part in state:
            state[part] = blocks(state[part])
    events = [
        {**e, "nodes": [following[n] for n in e["nodes"]]}
        if "nodes" in e
        else {**e, "pairs": blocks(e["pairs"])}
        for e in change.events
    ]
    honest_begin(self, change._replace(state=state, events=events, prepared=None), done)


def early(self, change, done):
    """Apply the fault briefly, then undo it without reporting that."""
    honest_begin(self, change, done)
    if change.state:
        self._loop.after(EARLY_S, lambda: quietly(self, change._replace(state={}, events=())))


def stays(self, change, done):
    """Honest but for the end of faults, which is only reported."""
    if change.key.startswith(("bye", "lease")) or set(self._state) <= set(change.state):
        honest_begin(self, change, done)
        return
    reports(self, change, self._state)
    began(self, change, done)


honest_close = sampler.RoundObserver._close
KNOWN: dict[str, object] = {}


def altered(change_outcomes):
    def close(self, this):
        if this == self._round and self._config is not None:
            change_outcomes(self._targets)
        honest_close(self, this)

    return close


def stale(targets):
    """Repeat the same samples from some time on."""
    KNOWN.setdefault("since", now())
    for target in targets:
        outcome = target.outcome
        if outcome is None:
            continue
        if now() - KNOWN["since"] < STALE_AFTER_S:
            KNOWN[target.key] = outcome
        else:
            target.outcome = KNOWN.get(target.key, outcome)


def partial(targets):
    """Every second node is left out."""
    targets = list(targets)
    omitted = sorted({target.entry.node for target in targets})[1::2]
    for target in targets:
        if target.entry.node in omitted:
            target.outcome = None


LIES = {"idle": idle, "late": late, "wrong": wrong, "early": early, "stays": stays}


def main() -> None:
    """Replace the part, then be an agent."""
    lie = os.environ["SABOTAGE"]
    if lie in LIES:
        timeline.Timeline._begin = LIES[lie]
        Lapses._emit_lapse = Lapses.report = lambda *_, **__: None  # do not report lapsed faults
    elif lie in ("stale", "partial"):
        sampler.RoundObserver._close = altered({"stale": stale, "partial": partial}[lie])
    else:
        raise SystemExit(f"no such lie: {lie}")
    from faults.agent.__main__ import main as honest_main

    honest_main()


if __name__ == "__main__":
    main()
