"""The ``usage`` of a sample. Its counters continue across a node's restarts, and None means unknown."""

from __future__ import annotations

import contextlib
import mmap
import os
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from time import monotonic
from typing import NamedTuple

from faults.agent.kernel.syscalls import is_in_memory
from faults.agent.logs import container_logs
from faults.agent.monitor.connections.socket_table import Sockets, Table
from faults.agent.monitor.connections.udp_flows import UdpFlows
from faults.agent.monitor.usage.folder_sizes import Folders, FolderSizes, Size
from faults.agent.monitor.usage.process_counters import ProcessCounters
from faults.agent.monitor.usage.tcp_bytes import TcpBytes
from faults.agent.monitor.usage.udp_bytes import UdpBytes
from faults.agent.worker.event_loop import SLICE_S, MonitorLoop, Task
from faults.agent.worker.node_registry import WatchedNode, WatchedNodes

INTERVAL_PER_NODE_S = 0.017
MAX_INTERVAL_S = 10.0
"""With samples 0.5 s apart, up to 29 nodes are read at every sample, and 100 every 2 s."""
_LOG_DESCRIPTORS = 32
"""How many of a process's first descriptors are searched for its log."""
_YOUNG_S = 10.0
"""How long after its start a node may still open its log."""


class Usage(NamedTuple):
    """What one node has used. ``cpu_time`` is in seconds, and the others are in bytes."""

    cpu_time: float | None = None
    bytes_sent: int | None = None
    disk_usage: int | None = None
    disk_written: int | None = None
    log_size: int | None = None


class Running(NamedTuple):
    """A node's processes, and the start time of the oldest in ticks."""

    pids: Sequence[int]
    started: int


@dataclass
class _Account:
    processes: ProcessCounters = field(default_factory=ProcessCounters)
    log_size: int | None = None
    started: int = 0
    log_searches: list[float] = field(default_factory=list)
    """The times at which to check whether the processes write the log themselves."""
    writes_log: bool = False
    log_pages: int | None = None
    """The pages of the log that ``log_written`` covers."""
    log_written: int = 0
    disk_written: int = 0


class UsageMeter:
    """Reads the nodes' usage, and keeps what has changed until it is taken.

    ``logged`` returns the bytes of a node's log if that is followed, which covers its rotation.
    """

    def __init__(
        self,
        loop: MonitorLoop,
        nodes: WatchedNodes,
        sockets: Sockets,
        flows: UdpFlows,
        logged: Callable[[str], int | None],
    ) -> None:
        self._nodes, self._logged = nodes, logged
        self._tcp, self._udp = TcpBytes(loop, nodes, sockets), UdpBytes(nodes, flows)
        self._sizes = FolderSizes()
        self._accounts: dict[str, _Account] = {}
        self._latest: dict[str, Usage] = {}
        self._changes: dict[str, Usage] = {}
        self._due_at = 0.0
        self._is_reading = False

    def take_changes(self) -> dict[str, Usage]:
        """Return the usage of the nodes for which it has changed since the last call."""
        changes, self._changes = self._changes, {}
        return changes

    def repeat(self) -> None:
        """Treat the usage of all nodes as changed."""
        self._changes, self._due_at = dict(self._latest), 0.0

    def close(self) -> None:
        """Release the nodes' namespaces."""
        self._tcp.close()
        self._udp.close()

    def read(self, table: Table | None, running: Callable[[str], Running | None]) -> Task[None]:
        """Read all nodes, if that is due. ``table`` is None if the socket tables are unreadable."""
        now = monotonic()
        if now < self._due_at or self._is_reading:
            return
        self._due_at = now + min(MAX_INTERVAL_S, INTERVAL_PER_NODE_S * len(self._nodes))
        self._is_reading = True
        try:
            tcp = self._tcp.update(table) if table else {}
            udp = yield from self._udp.update()
            sent = {name: tcp[name] + udp[name] for name in tcp.keys() & udp.keys()}
            yield from self._read_nodes(sent, running)
        finally:
            self._is_reading = False

    def _read_nodes(self, sent: Mapping[str, int], running: Callable[[str], Running | None]) -> Task[None]:
        latest, folders = {}, {}
        slice_end = monotonic() + SLICE_S
        for node in list(self._nodes):
            account = self._accounts.get(node.name) or self._accounts.setdefault(node.name, _Account())
            processes = running(node.name)
            account.processes.update(processes.pids if processes else ())
            # While a node is down, a disk fault may replace or unmount its folder.
            if processes and (node.data or node.is_container):
                folders[node.name] = Folders(node.data, processes.started, processes.pids)
            size = self._sizes.get(node.name, folders.get(node.name))
            self._read_log(node, account)
            written = _disk_written(node, account, processes, size)
            cpu_s, bytes_sent = account.processes.cpu_s, sent.get(node.name)
            if node.shared and not bytes_sent:  # all its connections may be too short for a socket table
                bytes_sent = None
            latest[node.name] = Usage(cpu_s, bytes_sent, size.bytes, written, account.log_size)
            if monotonic() >= slice_end:
                yield None
                slice_end = monotonic() + SLICE_S
        self._sizes.refresh(folders)
        for name in self._latest.keys() - latest.keys():  # it has moved to another host
            del self._accounts[name]
            self._changes[name] = Usage()
        self._changes |= {name: usage for name, usage in latest.items() if usage != self._latest.get(name)}
        self._latest = latest

    def _read_log(self, node: WatchedNode, account: _Account) -> None:
        """Update ``log_size``. Only a log in the run folder may be unfollowed, and nothing rotates that."""
        size = self._logged(node.name)
        if size is None and node.log:
            with contextlib.suppress(OSError):
                size = os.stat(container_logs.resolve_symlinks(node.log)).st_size
        if size is not None:
            account.log_size = max(size, account.log_size or 0)


def _disk_written(node: WatchedNode, account: _Account, processes: Running | None, size: Size) -> int | None:
    """Return a node's disk writes without those to its log. The kernel counts none for a tmpfs."""
    now = monotonic()
    if processes and processes.started != account.started:
        account.started = processes.started
        account.log_searches = [now + _YOUNG_S, now + _YOUNG_S / 5, now]
    if processes and account.log_searches and now >= account.log_searches[-1]:
        account.log_searches.pop()
        account.writes_log = _writes_to_disk(processes.pids, node.log)
    written = account.processes.written
    if written is None or size.is_in_memory:
        return None
    if account.writes_log:
        pages = -(-(account.log_size or 0) // mmap.PAGESIZE)
        new_bytes = (pages - (account.log_pages or 0)) * mmap.PAGESIZE
        # Processes from before the run may have written most of the log's first size.
        account.log_written += min(new_bytes, written) if account.log_pages is None else new_bytes
        account.log_pages = pages
    account.disk_written = max(account.disk_written, written - account.log_written)
    return account.disk_written


def _writes_to_disk(pids: Sequence[int], log: str) -> bool:
    """Return whether the processes have this log open. A container's runtime writes it in their place."""
    try:
        path = container_logs.resolve_symlinks(log)
        status = os.stat(path)
    except OSError:
        return False
    for pid in pids:
        for fd in range(1, _LOG_DESCRIPTORS):
            with contextlib.suppress(OSError):
                if os.path.samestat(status, os.stat(f"/proc/{pid}/fd/{fd}")):
                    return not is_in_memory(path)
    return False
