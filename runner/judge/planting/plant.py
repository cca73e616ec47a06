"""The entry point for planting a defect."""

from __future__ import annotations

from collections.abc import Collection, Sequence

from runner.judge.planting import chains, connections, processes, samples, workloads
from runner.judge.planting.defects import Events, NotPlanted, Planted
from runner.records.blind_spots import Defect


def plant(
    events: Events,
    defect: Defect,
    node: str,
    at: float,
    *,
    is_permanent: bool = True,
    counters: Collection[str] = (),
    load: str | None = None,
    layers: Sequence[Collection[str]] = (),
) -> Planted | NotPlanted:
    """Return the journal with a defect at ``node`` from the run-clock time ``at`` on.

    ``events`` is not modified. A ``halt`` affects all nodes, whatever ``node`` is.

    With ``is_permanent=False``, the node recovers at once from a ``crash`` or ``rollback``; the other defects
    always last. ``counters`` names numeric facts that rise with the chain, besides ``height`` and all points.
    ``load`` names the workload of a ``lost_write`` (default: the first that is read back at the node).
    ``layers`` has the nodes of each layer, which halt at heights of their own.
    """
    match defect:
        case "crash":
            return processes.crash(events, node, at, is_permanent=is_permanent)
        case "silence":
            return processes.silence(events, node, at)
        case "halt":
            return chains.stop(events, samples.node_names(events), at, counters, layers)
        case "stuck_node":
            return chains.stop(events, [node], at, counters)
        case "fork":
            return chains.fork(events, node, at)
        case "rollback":
            return chains.roll_back(events, node, at, counters, is_permanent=is_permanent)
        case "lost_connections":
            return connections.lose(events, node, at)
        case "lost_write":
            return workloads.lose_write(events, node, at, load)
