"""The entry point for planting a defect."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from math import inf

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
    """Return a copy of a journal in which ``node`` shows every symptom of a defect from ``at`` on.

    If the defect cannot be planted, return the reason. A ``halt`` affects all nodes, whatever ``node`` is.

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
        case "refused_writes" | "conflict":
            return plant_symptom(events, defect, [node], (at, inf), ["finalized"])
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


def plant_symptom(
    events: Events,
    defect: Defect,
    nodes: Sequence[str],
    span: tuple[float, float],
    facts: Collection[str] = (),
    load: str | None = None,
) -> Planted | NotPlanted:
    """Return a copy of a journal with the mildest form of a defect: one symptom, which ends with ``span``.

    Only ``halt`` and ``refused_writes`` affect several ``nodes``. A defect of the chain changes only
    ``facts``. A crash, conflict, rollback or lost write is one event, as early in ``span`` as possible.
    """
    node, (at, until) = nodes[0], span
    match defect:
        case "crash" | "lost_write":
            return plant(events, defect, node, at, is_permanent=False, load=load)
        case "silence":
            return samples.planted(events, processes.unanswered(events, node, at, until, "timeout"))
        case "halt" | "stuck_node":
            return chains.pause(events, nodes, at, until, facts)
        case "refused_writes":
            return workloads.refuse_writes(events, at, until)
        case "fork":
            return chains.fork(events, node, at, until, facts)
        case "conflict":
            return chains.fork(events, node, at, facts=facts, one_block=True)
        case "rollback":
            return chains.roll_back(events, node, at, facts, is_permanent=False, only=facts)
        case "lost_connections":
            return samples.planted(events, connections.disconnect(events, node, at, until))
