"""Support for nodes that are Docker containers.

``engine`` wraps the user's ``docker`` CLI and explains its errors. ``discovery`` discovers containers and
maps them to nodes. ``watcher`` detects replaced containers. ``agent_container`` runs the agent in a container
when a local agent cannot reach the nodes. ``driver`` combines these modules.
"""
