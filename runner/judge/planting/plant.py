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
    """Return a copy of a journal that looks as if ``node`` had a defect from the run-clock time ``at`` on.

    Judging the copy shows whether the scenario would have detected the defect. If the defect cannot be
    planted, return the reason. A ``halt`` affects all nodes, whatever ``node`` is.

    The keyword arguments apply only to some defects:

    - ``is_permanent``: if False, the node recovers at once from a ``crash`` or ``rollback``.
    - ``counters``: further numeric facts that rise with the chain, and so must stop or fall with it. The
      height and the facts that identify a block need not be listed.
    - ``load``: the workload of a ``lost_write``. Default: the first that is read back at the node.
    - ``layers``: the nodes of each layer. In a ``halt``, each layer stops at its own height.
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
