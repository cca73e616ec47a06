"""Keeps the nodes' aliases current, from the host's conntrack table and Docker's port proxies."""

from __future__ import annotations

import contextlib
import os
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Any

from faults.agent.address_aliases import Alias, AliasLearner
from faults.agent.discovery.host_command import host_ancestor
from faults.agent.discovery.location import NodeLocation, host_addresses, in_namespace
from faults.agent.discovery.lookup import command_line
from faults.agent.event_loop import Loop, now
from faults.agent.kernel import conntrack
from faults.agent.kernel.conntrack import Translation

_FLOWS_S, _IDLE_S, _PROXIES_S = 0.25, 1.0, 5.0
"""Poll intervals: while single flows have aliases, otherwise, and for the proxies."""


class AliasWatch:
    """Sets each location's ``aliases``, then calls ``changed``. ``share`` reaches the other hosts.

    ``missed`` gets a time, and the rows of a ``short_flows`` event for the connections since then.
    """

    def __init__(
        self,
        loop: Loop,
        places: Callable[[], Mapping[str, Any]],
        changed: Callable[[], None],
        share: Callable[[list[Alias]], None],
        missed: Callable[[float, list[tuple[Any, ...]]], None],
    ) -> None:
        self._missed = missed
        self._loop, self._places, self._changed, self._share = loop, places, changed, share
        self._learner = AliasLearner()
        self._namespaces: list[str] = []
        self._host_addresses: set[str] = set()
        self._proxies: list[Translation] = []
        self._proxies_due = 0.0
        self._remote: list[Alias] = []
        self._shared: set[Alias] = set()
        self.aliases: set[Alias] = set()

    def start(self) -> None:
        """Begin polling, once there are discovered nodes."""
        if not self._namespaces:
            paths = {}
            for process in ("self", host_ancestor() or "self"):  # the agent may run in a container
                with contextlib.suppress(OSError):
                    paths[os.stat(f"/proc/{process}/ns/net").st_ino] = f"/proc/{process}/ns/net"
            self._namespaces = list(paths.values())
            self._continue(self._poll())

    def set_remote(self, rows: Sequence[Sequence[Any]]) -> None:
        """Replace the aliases that other hosts found, and restore all aliases on new locations."""
        # Container bridges have the same address on every host.
        self._remote = [alias for row in rows if (alias := Alias(*row)).address not in self._host_addresses]
        self._assign()

    def _continue(self, steps: Iterator[float]) -> None:
        self._loop.after(next(steps), lambda: self._continue(steps))

    def _poll(self) -> Iterator[float]:
        """Poll forever, yielding the seconds to wait."""
        polled_at = 0.0
        while True:
            since, polled_at = polled_at, now()
            if now() >= self._proxies_due:
                self._read_proxies()
            cpu_before_s, flows = time.thread_time(), []
            for path in self._namespaces:
                with contextlib.suppress(OSError):
                    for batch in self._translations(path):
                        flows += batch
                        yield 0.0
            busy_s = time.thread_time() - cpu_before_s
            node_at: dict[str, str] = {}
            for name, place in self._places().items():
                for address in place.addresses:
                    node_at[address] = "" if address in node_at else name  # a shared address identifies none
            shared, aliases = self._learner.learn([*flows, *self._proxies], node_at, self._remote)
            if since and self._learner.missed:
                self._missed(since, list(dict.fromkeys(map(self._short_flow, self._learner.missed))))
            if shared != self._shared:
                self._shared = shared
                self._share(sorted(shared))
            if aliases != self.aliases:
                self.aliases = aliases
                self._assign()
                self._changed()
            interval_s = _FLOWS_S if any(alias.viewer for alias in aliases) else _IDLE_S
            yield max(interval_s, 10 * busy_s)  # a large table is polled less often

    def _short_flow(self, alias: Alias) -> tuple[Any, ...]:
        server = self._places().get(alias.node if alias.viewer_port else alias.viewer)
        names = [name for name, port in (server.ports if server else {}).items() if port == alias.server_port]
        return alias.node, alias.viewer, alias.server_port, *names

    def _translations(self, path: str) -> Iterator[list[Translation]]:
        with open(path, "rb") as namespace, in_namespace(namespace.fileno()):
            if not conntrack.is_in_use():
                return
            status = conntrack.ANY_STATUS if conntrack.has_virtual_servers() else conntrack.DESTINATION_NAT
            client = conntrack.open_socket()
        with contextlib.closing(client):
            yield from conntrack.translations(client, status)
            if self._remote:  # flows to a port that another host publishes
                yield from conntrack.translations(client, conntrack.SOURCE_NAT)

    def _read_proxies(self) -> None:
        """Find the ports that docker-proxy forwards: containers on one bridge reach them without NAT."""
        self._proxies_due, self._proxies = now() + _PROXIES_S, []
        for path in self._namespaces:
            with contextlib.suppress(OSError), open(path, "rb") as file, in_namespace(file.fileno()):
                self._host_addresses.update(host_addresses.__wrapped__())  # not the cached result
        if not any(isinstance(place, NodeLocation) and place.contained for place in self._places().values()):
            return
        for pid in filter(str.isdecimal, os.listdir("/proc")):
            program, *words = command_line(int(pid)).split() or [""]
            if not program.endswith("docker-proxy"):
                continue
            options = dict(zip(words, words[1:]))
            with contextlib.suppress(KeyError, ValueError):
                server = options["-container-ip"], int(options["-container-port"])
                bound, port = options["-host-ip"], int(options["-host-port"])
                self._proxies += [
                    Translation(("", 0), (address, port), server, ("", 0))
                    for address in self._host_addresses
                    if bound in (address, "::" if ":" in address else "0.0.0.0")
                ]

    def _assign(self) -> None:
        by_node: dict[str, list[Alias]] = {}
        for alias in sorted(self.aliases):
            by_node.setdefault(alias.node, []).append(alias)
        for name, place in self._places().items():
            if isinstance(place, NodeLocation):
                place.aliases = by_node.get(name, ())
