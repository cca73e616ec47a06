"""The delay engine: a userspace substitute for netem, based on NFQUEUE.

The kernel holds the packets; this process keeps their verdicts in a heap ordered by release time. The agent
sends JSON messages over a SOCK_SEQPACKET socket, attaching a namespace descriptor to ``open``:

- ``{"open": KEY}``: serve a namespace's queues; the reply is ``{"open": KEY, "error": text or null}``
- ``{"shut": KEY}``: stop serving them
- ``{"ping": n}``: the reply is ``{"pong": n}``
- ``{"classes": [[number, CONDITION]…]}``: add traffic classes
- ``{"forget": [numbers]}``: remove traffic classes

The engine sends ``{"lost": n}`` when the kernel dropped packets because the engine fell behind. A command
takes effect before any later packet is processed. On EOF the engine releases all queued packets and exits.
"""

from __future__ import annotations

import contextlib
import ctypes
import gc
import heapq
import json
import os
import random
import select
import signal
import socket
from typing import Any, NoReturn

from faults.agent.conditions.links.classifier import BULK, WHOLE
from faults.agent.conditions.links.impairments import Impairment
from faults.agent.conditions.links.nfqueue import Packet, Queue, Sender
from faults.agent.conditions.links.packet_model import PacketModel, flip_bit
from faults.agent.event_loop import now
from faults.agent.kernel import scheduling_priority, syscalls

LARGEST = 120_000
"""Maximum message size in bytes."""
_READ_BATCH = 64
"""Maximum packets read from one queue before checking for packets that are due."""
_EARLY_S = 20e-6
_CHECK_INTERVAL_S = 0.5
_PR_SET_TIMERSLACK = 29

Waiting = tuple[float, int, "Namespace", "Queue | None", bytes]
"""Release time, sequence number, namespace, then a queue and verdict or None and a duplicate."""


class Namespace:
    """The queues of one network namespace. Must be constructed inside that namespace."""

    def __init__(self) -> None:
        self.sender = Sender()
        self.queues: list[Queue] = []
        try:
            for number in (BULK, WHOLE):
                self.queues.append(Queue(number))
        except OSError:
            self.close()
            raise
        self.verdicts: dict[Queue, list[bytes]] = {queue: [] for queue in self.queues}

    def flush(self) -> None:
        """Send the pending verdicts to the kernel."""
        for queue, verdicts in self.verdicts.items():
            if verdicts:
                queue.send(verdicts)
                verdicts.clear()

    def close(self) -> None:
        """Close the queues, dropping any packets still in them."""
        for queue in self.queues:
            queue.close()
        self.sender.close()


class PacketEngine:
    """The engine's event loop. ``control`` is its socket to the agent."""

    def __init__(self, control: socket.socket) -> None:
        self._control = control
        control.setblocking(False)
        self._own_namespace = syscalls.net_namespace()
        self._namespaces: dict[str, Namespace] = {}
        self._namespace_by_queue: dict[Queue, Namespace] = {}
        self._queue_by_fd: dict[int, Queue] = {}
        # Wait with select() on the epoll fd: epoll scales to many descriptors but has only millisecond
        # timeouts.
        self._poll = select.epoll()
        self._models: dict[int, PacketModel] = {}  # by traffic class
        self._scheduled: list[Waiting] = []  # a heap of the delayed packets, by release time
        self._sequence = 0  # keeps packets with the same release time in order
        self._random = random.Random()
        self._next_check = 0.0  # when to check next for packets that the kernel dropped

    def run(self) -> None:
        """Queue and release packets until the agent closes the control socket, then release all of them."""
        control, scheduled = self._control, self._scheduled
        self._poll.register(control, select.EPOLLIN)
        while True:
            self._release(now() + _EARLY_S)
            timeout_s = _CHECK_INTERVAL_S
            if scheduled:
                next_release_at = scheduled[0][0]
                timeout_s = min(timeout_s, next_release_at - now())
            # Wait with select(), because epoll's timeout has only millisecond resolution.
            select.select([self._poll], (), (), max(0.0, timeout_s))
            ready = [fd for fd, _ in self._poll.poll(0)]
            if control.fileno() in ready and not self._read_commands():
                break
            for fd in ready:
                if queue := self._queue_by_fd.get(fd):
                    self._read_packets(queue)
            if now() >= self._next_check:
                self._next_check = now() + _CHECK_INTERVAL_S
                self._report_drops()
        self._release(float("inf"))

    # --- packets

    def _read_packets(self, queue: Queue) -> None:
        """Read a batch of packets from a queue, and schedule each according to its traffic class."""
        namespace = self._namespace_by_queue[queue]
        for _ in range(_READ_BATCH):
            packet = queue.receive()
            if packet is None:
                break
            model = self._models.get(packet.mark)
            if model is None:
                self._read_commands()  # the command that adds this class may still be unread
                model = self._models.get(packet.mark)
            if model is None:  # its class has been removed, so release it at once
                self._schedule(0.0, namespace, queue, queue.accept(packet))
            elif queue.number == BULK:  # the queue for classes without per-packet decisions
                self._schedule_packet(namespace, queue, packet, model)
            else:
                self._impair_copies(namespace, queue, packet, model)

    def _schedule_packet(
        self, namespace: Namespace, queue: Queue, packet: Packet, model: PacketModel
    ) -> None:
        """Schedule a packet whose class has only delay, jitter or a rate limit."""
        # Only a rate limit (``timed``) needs the link's addresses. The result is None if the link is full.
        due = model.due(now(), _link_addresses(packet.data) if model.timed else b"", packet.size)
        if due is None:
            namespace.verdicts[queue].append(queue.drop(packet))
        else:
            self._schedule(due, namespace, queue, queue.accept(packet))

    def _impair_copies(self, namespace: Namespace, queue: Queue, packet: Packet, model: PacketModel) -> None:
        """Apply loss, duplication, delay and corruption to a packet, independently for each copy.

        The first surviving copy is released as the original, which the kernel still holds. A second one is
        sent as a new packet. If none survives, the original is dropped.
        """
        original_scheduled = False
        for _ in range(model.copies()):
            due = model.due(now(), _link_addresses(packet.data), packet.size)
            if due is None:
                continue
            corrupted = flip_bit(packet.data, self._random) if model.corrupts() else None
            if original_scheduled:
                self._schedule(due, namespace, None, corrupted or packet.data)
            else:
                original_scheduled = True
                verdict = (
                    queue.accept(packet) if corrupted is None else queue.accept_changed(packet, corrupted)
                )
                self._schedule(due, namespace, queue, verdict)
        if not original_scheduled:
            namespace.verdicts[queue].append(queue.drop(packet))

    def _schedule(self, due: float, namespace: Namespace, queue: Queue | None, payload: bytes) -> None:
        """Schedule a verdict for ``queue`` at time ``due`` or, if ``queue`` is None, a duplicate packet."""
        self._sequence += 1
        heapq.heappush(self._scheduled, (due, self._sequence, namespace, queue, payload))

    def _release(self, until: float) -> None:
        """Send the verdicts and duplicate packets that are due by ``until``."""
        scheduled = self._scheduled
        # The heap's first entry is the earliest, and each entry starts with its release time.
        while scheduled and scheduled[0][0] <= until:
            _, _, namespace, queue, payload = heapq.heappop(scheduled)
            if queue is None:
                namespace.flush()  # a duplicate must not overtake packets that were due earlier
                namespace.sender.send(payload)
            else:
                namespace.verdicts[queue].append(payload)
        for namespace in self._namespaces.values():
            namespace.flush()

    # --- control messages

    def _read_commands(self) -> bool:
        """Handle all pending commands and return whether the agent is still connected."""
        while True:
            try:
                # Read one message of up to ``LARGEST`` bytes plus a margin, with at most one descriptor.
                data, fds, _, _ = socket.recv_fds(self._control, LARGEST + 1024, 1)
            except BlockingIOError:
                return True
            except OSError:
                return False
            if not data:
                return False
            self._handle_command(json.loads(data), fds)

    def _handle_command(self, command: dict[str, Any], fds: list[int]) -> None:
        """Execute an agent's command: add or remove traffic classes, open or close a namespace, or ping."""
        if "classes" in command:
            for class_id, impairment in command["classes"]:
                self._models[class_id] = PacketModel(Impairment(*impairment), self._random.random)
        elif "forget" in command:
            for class_id in command["forget"]:
                self._models.pop(class_id, None)
        elif "open" in command:
            error = self._open(command["open"], fds[0])
            self._send({"open": command["open"], "error": error})
        elif "shut" in command:
            self._shut(command["shut"])
        elif "ping" in command:
            self._send({"pong": command["ping"]})

    def _open(self, key: str, namespace_fd: int) -> str | None:
        """Bind the queues of a namespace and close its descriptor. Return an error message or None."""
        try:
            syscalls.setns(namespace_fd)
            try:
                namespace = Namespace()
            finally:
                syscalls.setns(self._own_namespace)
        except OSError as problem:
            return f"the NFQUEUE queues {BULK} and {WHOLE} cannot be opened: {problem}"
        finally:
            os.close(namespace_fd)
        self._shut(key)  # stop serving any earlier namespace with this key
        self._namespaces[key] = namespace
        for queue in namespace.queues:
            self._namespace_by_queue[queue] = namespace
            self._queue_by_fd[queue.fileno()] = queue
            self._poll.register(queue, select.EPOLLIN)
        return None

    def _shut(self, key: str) -> None:
        """Stop serving a namespace and release its queued packets immediately."""
        namespace = self._namespaces.get(key)
        if namespace is None:
            return
        # Each entry is (release time, sequence number, namespace, queue, verdict). Duplicates have no queue.
        for _, _, owner, packet_queue, verdict in sorted(self._scheduled):
            if owner is namespace and packet_queue is not None:
                namespace.verdicts[packet_queue].append(verdict)
        self._scheduled[:] = [entry for entry in self._scheduled if entry[2] is not namespace]
        heapq.heapify(self._scheduled)
        self._release(0.0)  # send the collected verdicts, without releasing other packets early
        del self._namespaces[key]
        for queue in namespace.queues:
            self._poll.unregister(queue)
            del self._namespace_by_queue[queue], self._queue_by_fd[queue.fileno()]
        namespace.close()

    def _report_drops(self) -> None:
        """Report packets that the kernel dropped because the engine did not read them in time."""
        lost = 0
        for queue in self._namespace_by_queue:
            lost += queue.lost
            queue.lost = 0
        if lost:
            self._send({"lost": lost})

    def _send(self, message: dict[str, Any]) -> None:
        with contextlib.suppress(BlockingIOError, BrokenPipeError, ConnectionResetError):
            self._control.send(json.dumps(message).encode())


def _link_addresses(ip_header: bytes) -> bytes:
    """Return a packet's source and destination addresses, which identify its link."""
    if ip_header[:1] and ip_header[0] >> 4 == 6:  # the first four bits are the IP version
        return ip_header[8:40]
    return ip_header[12:20]


def start() -> tuple[int, socket.socket]:
    """Fork the engine and return its pid and control socket.

    The engine exits when the socket is closed or this process dies.
    """
    parent_sock, child_sock = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
    parent_pid = os.getpid()
    pid = os.fork()
    if pid == 0:
        _run_child(child_sock, parent_pid)
    child_sock.close()
    return pid, parent_sock


def _run_child(control: socket.socket, parent_pid: int) -> NoReturn:
    """Set up the forked process, run the engine in it, and exit."""
    exit_code = 1
    try:
        syscalls.die_with_parent(signal.SIGKILL)
        if os.getppid() != parent_pid:  # the agent died before that call
            os._exit(1)
        # Drop the signal handling inherited from the agent, and leave Ctrl-C to the agent.
        signal.set_wakeup_fd(-1)
        for signum in (signal.SIGCHLD, signal.SIGTERM, signal.SIGHUP):
            signal.signal(signum, signal.SIG_DFL)
        signal.signal(signal.SIGINT, signal.SIG_IGN)
        _close_other_fds(control)
        scheduling_priority.raise_priority()
        # The engine creates no reference cycles, and a GC pause would delay packets.
        gc.disable()
        ctypes.CDLL(None).prctl(_PR_SET_TIMERSLACK, 1, 0, 0, 0)  # 1 ns, so that packets are released on time
        PacketEngine(control).run()
        exit_code = 0
    except BaseException:
        import traceback

        traceback.print_exc()
    finally:
        os._exit(exit_code)


def _close_other_fds(control: socket.socket) -> None:
    """Close inherited descriptors except stderr and ``control``, so that their readers can see EOF."""
    null_fd = os.open(os.devnull, os.O_RDWR)
    os.dup2(null_fd, 0)
    os.dup2(null_fd, 1)
    control_fd = control.fileno()
    os.closerange(3, control_fd)
    os.closerange(control_fd + 1, os.sysconf("SC_OPEN_MAX"))
