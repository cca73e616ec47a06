"""The monitor process: heartbeats, reachability scans, socket tables, and sampling of nodes.

It injects no faults. The agent forks it and exchanges JSON Lines with it over a Unix socket pair; it exits at
EOF. It is single-threaded, so its observations are totally ordered.
"""
