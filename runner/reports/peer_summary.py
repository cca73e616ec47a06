"""Text for the comparison of reported peers with observed traffic."""

from __future__ import annotations

from runner.records.peer_comparison import PeerComparison
from runner.reports.formatting import clean, count, format_duration, format_names


def format_peer_comparison(graph: str, found: PeerComparison) -> str:
    """Summarize in one sentence how a graph's peer lists compare with the observed connections.

    ``found`` is the graph's comparison in the verdict.
    """
    if not found["compared"]:
        return clean(f"graph '{graph}': not compared, because the nodes' traffic was not observed")
    parts = ["no listed peer without traffic"]
    if found["without_traffic"]:
        worst = found["without_traffic"][0]  # the longest interval comes first
        longest = f"{worst['node']} listed {worst['peer']} for {format_duration(worst['duration_s'])}"
        parts = [f"{count(found['without_traffic_count'], 'listed peer')} without traffic ({longest})"]
    if found["detection"]:
        parts.append(_format_detection(found))
    if found["not_compared"]:
        parts.append(f"no list from {format_names(found['not_compared'], 3)}")
    return clean(f"graph '{graph}': {'; '.join(parts)}")


def _format_detection(comparison: PeerComparison) -> str:
    """Say how many lost peers the nodes noticed, and which node took the longest to notice one."""
    # For each node, ``detection`` has how many peers it lost, how many it noticed, and its longest delay.
    detection_by_node = comparison["detection"]
    noticed = sum(stats["noticed"] for stats in detection_by_node.values())
    lost = sum(stats["lost"] for stats in detection_by_node.values())
    slowest = max(detection_by_node, key=lambda name: detection_by_node[name]["max_s"] or 0.0)
    took_s = detection_by_node[slowest]["max_s"]
    if took_s:
        slowest_text = f", slowest {slowest} in {format_duration(took_s)}"
    else:
        slowest_text = " at once" if noticed else ""
    return f"{noticed} of {count(lost, 'lost peer')} noticed{slowest_text}"
