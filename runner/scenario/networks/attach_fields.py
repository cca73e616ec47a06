"""Group fields for locating existing nodes (``driver: attach``), and their validation.

The agent performs the discovery itself.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Annotated, Any

from pydantic import Field

from faults.fields import Values
from runner.networks.description import Argument
from runner.scenario.document.parse_context import Context
from runner.scenario.problems import Loc

ATTACH_KEYS = ("find", "addresses", "data", "log")
"""Group keys that apply only to existing nodes."""
_HOST_SOURCES = ("network.inventory*", "network.terraform*", "network.consul*", "network.nodes.host")
STARTED_KEYS = {
    "use": "to query existing devnet nodes, write 'observe: devnet'",
    "layer": "it applies only to nodes that Seatrial starts",
    "bugs": "it applies only to nodes that Seatrial starts",
    "bugs_path": "it applies only to nodes that Seatrial starts",
    "files": "Seatrial writes files only for nodes that it starts",
    "snapshot": "it needs 'driver: local'; restore the data with the tool that starts these nodes",
    "lists": "it applies only to commands of nodes that Seatrial starts",
    "restarts": "their own supervisor sets the restart policy",
    "versions": "Seatrial can upgrade only nodes that it starts",
    "waits": "they are already running, so their start cannot be delayed",
}

Text = Annotated[Argument, Field(min_length=1)]


class FindFields(Values):
    """Locates the processes of an existing node.

    Set exactly one field. Its value may use ``$name`` and ``$index``.
    """

    pidfile: Text | None = None
    """Path of a file that contains the node's process ID."""
    cgroup: Text | None = None
    """Path of the node's cgroup."""
    unit: Text | None = None
    """Name of the node's systemd unit."""
    command: Text | None = None
    """Regular expression that matches one process's command line. Child processes are included."""
    netns: Text | None = None
    """Name of a network namespace. All its processes belong to the node."""
    container: Text | None = None
    """Name of a Docker or Podman container."""

    def methods(self) -> dict[str, str]:
        """Return the discovery methods that are set, with their values."""
        return {key: getattr(self, key) for key in type(self).model_fields if getattr(self, key) is not None}


def check_attach_group(
    find: FindFields | None,
    together: int,
    raw: Mapping[str, Any],
    loc: Loc,
    context: Context,
    *,
    driver: str = "attach",
    shortage: str = "",
) -> None:
    """Check that a group of existing nodes has a valid ``find``, and no keys for starting nodes.

    ``find`` is the parsed selector, or None if it is missing or invalid. ``together`` is the largest number
    of the group's nodes on one host. ``shortage`` is a text for error messages, such as "only 2 hosts were
    found for 4 nodes", or empty.
    """
    for key, reason in STARTED_KEYS.items():
        if key in raw:
            text = f"'{key}' is not supported for existing nodes (driver: {driver}): {reason}"
            context.report.add((*loc, key), text, key=True)
    if find is None:
        if "find" not in raw:
            text = "a group needs 'find' to locate its nodes, such as find: {netns: lab-$name}"
            context.report.add(loc, text)
        return
    ready = raw.get("ready")
    # Waiting for a log line needs a log: the group's ``log`` file, or a container's output.
    given_keys = {*raw, *find.methods()}
    has_log = "log" in given_keys or "container" in given_keys
    if isinstance(ready, dict) and "log" in ready and not has_log:
        text = "'ready.log' needs the path of the node's log: add log: /path/to/the/log to the group"
        context.report.add((*loc, "ready", "log"), text, key=True)
    _check_selectors(find, together, loc, context, shortage=shortage)


def _check_selectors(find: FindFields, together: int, loc: Loc, context: Context, *, shortage: str) -> None:
    """Check that ``find`` has exactly one selector, and that it distinguishes nodes that share a host.

    ``together`` is the largest number of the group's nodes on one host. ``shortage``, if not empty, explains
    why they share it.
    """
    methods = find.methods()
    if len(methods) != 1:
        text = f"'find' needs exactly one of {', '.join(FindFields.model_fields)}"
        context.report.add((*loc, "find"), text, key=True)
    for method, selector in methods.items():
        # Nodes that share a host can be distinguished only by a per-node variable.
        if together > 1 and not any(f"${name}" in selector for name in ("name", "index", "offset", "port_")):
            problem = f"'{selector}' would be the same for all {together} nodes: put $name or $index into it"
            if shortage:
                problem = (
                    f"{shortage}: restore the missing hosts or lower 'count'; on a shared host, {problem}"
                )
            context.report.add((*loc, "find", method), problem, depends_on=_HOST_SOURCES)


def reject_attach_keys(raw: Mapping[str, Any], loc: Loc, context: Context) -> set[str]:
    """Report and return keys for existing nodes that appear in a group which Seatrial starts."""
    present_keys = {key for key in ATTACH_KEYS if key in raw}
    for key in sorted(present_keys):
        text = f"'{key}' applies only to existing nodes (driver: attach)"
        context.report.add((*loc, key), text, key=True)
    return present_keys
