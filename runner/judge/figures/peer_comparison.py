"""Compares the nodes' peer lists with the observed overlay. The figures never change a verdict."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Mapping
from statistics import median

from runner.evidence.observed.graph_algorithms import neighbours
from runner.evidence.observed.snapshot import Snapshot
from runner.evidence.observed.visibility import RESOLUTION_S
from runner.observers.peer_lists import list_fact
from runner.records.peer_comparison import LossDetection, PeerComparison, StaleOutcome, StalePeer
from runner.state.history import History

MAX_LISTED = 100


class PeerComparisons:
    """Comparison of the nodes' peer lists with their observed connections, from the steady state on."""

    def __init__(self, history: History) -> None:
        self._history = history
        self._graphs: dict[str, _Comparison] = {}

    def feed(self, now: Snapshot) -> None:
        """Compare peer lists with observed connections in one sample.

        A sample without connection data is skipped, which lowers the time resolution.
        """
        steady_at = self._history.zero
        if steady_at is None:  # the steady state has not been reached yet
            return
        for name, graph in now.reported.items():
            if graph.lists and name not in self._graphs:
                self._graphs[name] = _Comparison()
            if name in self._graphs and now.overlay is not None:
                neighbors = neighbours(now.overlay, self._history.roster.members)
                self._graphs[name].feed(now.t - steady_at, graph.lists, neighbors, now)

    def results(self) -> dict[str, PeerComparison]:
        """Return, for each kind of peer list that nodes reported, how it compares with their connections."""
        memory, results = self._history.memory, {}
        for name, comparison in self._graphs.items():
            exempt = memory.layers.exempt(list_fact(name))
            members = tuple(node for node in self._history.roster.members if node not in exempt)
            results[name] = comparison.result(members, memory.visibility.poll_interval_s(list_fact(name)))
        return results


class _Comparison:
    def __init__(self) -> None:
        self._live: dict[str, frozenset[str]] = {}
        """Node → the listed peers that had a live connection at its last comparison."""
        self._compared_at: dict[str, float] = {}
        self._open: defaultdict[str, dict[str, StalePeer]] = defaultdict(dict)
        self._intervals: list[StalePeer] = []
        self._longest_step_s = 0.0

    def feed(
        self, t: float, lists: Mapping[str, frozenset[str]], near: Mapping[str, frozenset[str]], now: Snapshot
    ) -> None:
        """Compare each node's peer list with its connections in one sample, to track its stale peers.

        A peer is stale if the node lists it, but has no live connection to it. An interval opens when a peer
        becomes stale. It closes when the peer reconnects, or when the node drops it from the list.

        ``t`` is the time of the sample ``now``, in seconds since the steady state. ``lists`` has the peers
        that each node reports, and ``near`` the neighbors to which it was seen to be connected.
        """
        stopped = {name for name, node in now.nodes.items() if node.status in ("down", "paused")}
        self._forget_nodes_without_list(t, lists, stopped)
        for node, listed in lists.items():
            previously_live = self._live.get(node, frozenset())
            live = (listed & near[node]) - stopped
            # A node may drop a stopped or cut-off peer so quickly that no sample shows the peer as stale.
            # Record an interval of length zero for it, so that the quick detection is counted too.
            unreachable = {
                peer for peer in previously_live - listed if peer in stopped or _is_cut(now, node, peer)
            }
            stale_peers = (listed - live) | unreachable
            for peer in sorted(stale_peers - self._open[node].keys()):
                self._open_interval(node, peer, t, was_live=peer in previously_live)
            # Extend the open intervals, and close those whose peer is connected again or no longer listed.
            for peer, stale in list(self._open[node].items()):
                stale["duration_s"] = t - stale["from_s"]
                if peer in live or peer not in listed:
                    self._close(node, peer, "reconnected" if peer in live else "dropped")
            if node in self._live:
                self._longest_step_s = max(self._longest_step_s, t - self._compared_at[node])
            self._live[node], self._compared_at[node] = live, t

    def _forget_nodes_without_list(
        self, t: float, lists: Mapping[str, frozenset[str]], stopped: set[str]
    ) -> None:
        """Stop tracking the nodes whose peer lists can no longer be observed.

        ``lists`` has the peer lists of the sample at ``t``. A node that is missing from it is forgotten if it
        is ``stopped``, or has had no list for more than ``RESOLUTION_S``. The open intervals in which it
        listed a disconnected peer then end as "unobserved".
        """
        for node in [tracked for tracked in self._live if tracked not in lists]:
            if node in stopped or t - self._compared_at[node] > RESOLUTION_S:
                del self._live[node]
                for peer in list(self._open[node]):
                    self._close(node, peer, "unobserved")

    def _open_interval(self, node: str, peer: str, t: float, *, was_live: bool) -> None:
        """Begin an interval at ``t`` in which a node lists a peer without a live connection.

        ``was_live`` means that the connection was live at the previous comparison, and so has been lost.
        """
        stale = StalePeer(
            node=node, peer=peer, from_s=t, duration_s=0.0, lost=was_live, outcome="still listed"
        )
        self._open[node][peer] = stale
        self._intervals.append(stale)

    def _close(self, node: str, peer: str, outcome: StaleOutcome) -> None:
        self._open[node].pop(peer)["outcome"] = outcome

    def result(self, members: tuple[str, ...], poll_s: float) -> PeerComparison:
        """Summarize the intervals in which the ``members`` listed a peer without a live connection.

        Peer lists are polled every ``poll_s`` seconds. Short intervals are ignored, because that delay can
        explain them.
        """
        shortest_s = max(RESOLUTION_S, 2 * poll_s)
        long_intervals = [interval for interval in self._intervals if interval["duration_s"] > shortest_s]
        # A lost connection counts if the node dropped the peer from its list, or kept listing it for long.
        losses: defaultdict[str, list[StalePeer]] = defaultdict(list)
        for interval in self._intervals:
            if interval["lost"] and (interval["outcome"] == "dropped" or interval["duration_s"] > shortest_s):
                losses[interval["node"]].append(interval)
        longest_first = sorted(long_intervals, key=lambda interval: -interval["duration_s"])
        return {
            "compared": len(self._compared_at),
            "not_compared": [node for node in members if node not in self._compared_at],
            "resolution_s": max(poll_s, self._longest_step_s),
            "without_traffic_count": len(long_intervals),
            "without_traffic": longest_first[:MAX_LISTED],
            "detection": {node: _detection(losses[node]) for node in members if node in losses},
        }


def _is_cut(now: Snapshot, a: str, b: str) -> bool:
    """Return whether the observed reachability between two nodes is cut in either direction."""
    if now.reach is None:
        return False
    blocks, cut_blocks = now.reach
    if not cut_blocks:
        return False
    # A block is a group of nodes, and a cut is a pair of block indices. A node in no block gets the index -1,
    # which matches no cut.
    block_a = next((index for index, block in enumerate(blocks) if a in block), -1)
    block_b = next((index for index, block in enumerate(blocks) if b in block), -1)
    return (block_a, block_b) in cut_blocks or (block_b, block_a) in cut_blocks


def _detection(losses: list[StalePeer]) -> LossDetection:
    """Summarize how many lost peers a node dropped from its list, and how quickly."""
    detection_times_s = [loss["duration_s"] for loss in losses if loss["outcome"] == "dropped"]
    return {
        "lost": len(losses),
        "noticed": len(detection_times_s),
        "median_s": median(detection_times_s) if detection_times_s else None,
        "max_s": max(detection_times_s, default=None),
        "unnoticed_s": max(
            (loss["duration_s"] for loss in losses if loss["outcome"] != "dropped"), default=None
        ),
    }
