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
_IN_A_ROW = 64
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
        self.verdicts: dict[Queue, list[bytes]] = {q: [] for q in self.queues}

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
        self._home = syscalls.net_namespace()
        self._spaces: dict[str, Namespace] = {}
        self._owner: dict[Queue, Namespace] = {}
        self._queues: dict[int, Queue] = {}
        # Wait with select() on the epoll fd: epoll scales to many descriptors but has only millisecond
        # timeouts.
        self._poll = select.epoll()
        self._classes: dict[int, PacketModel] = {}
        self._waiting: list[Waiting] = []
        self._order = 0
        self._random = random.Random()
        self._next_check = 0.0

    def run(self) -> None:
        """Work until the agent's end of the socket is closed."""
        control, waiting = self._control, self._waiting
        self._poll.register(control, select.EPOLLIN)
        while True:
            self._release(now() + _EARLY_S)
            wait = _CHECK_INTERVAL_S
            if waiting:
                wait = min(wait, waiting[0][0] - now())
            select.select([self._poll], (), (), max(0.0, wait))
            ready = [fd for fd, _ in self._poll.poll(0)]
            if control.fileno() in ready and not self._read_commands():
                break
            for fd in ready:
                if queue := self._queues.get(fd):
                    self._take(queue)
            if now() >= self._next_check:
                self._next_check = now() + _CHECK_INTERVAL_S
                self._report_drops()
        self._release(float("inf"))

    # --- packets

    def _take(self, queue: Queue) -> None:
        space = self._owner[queue]
        for _ in range(_IN_A_ROW):
            packet = queue.receive()
            if packet is None:
                break
            fate = self._classes.get(packet.mark)
            if fate is None:
                self._read_commands()
                fate = self._classes.get(packet.mark)
            if fate is None:  # its class has been removed
                self._put(0.0, space, queue, queue.accept(packet))
            elif queue.number == BULK:
                self._schedule_packet(space, queue, packet, fate)
            else:
                self._impair_copies(space, queue, packet, fate)

    def _schedule_packet(self, space: Namespace, queue: Queue, packet: Packet, fate: PacketModel) -> None:
        """Schedule a packet whose class has only delay, jitter or a rate limit."""
        due = fate.due(now(), _link(packet.data) if fate.timed else b"", packet.size)
        if due is None:
            space.verdicts[queue].append(queue.drop(packet))
        else:
            self._put(due, space, queue, queue.accept(packet))

    def _impair_copies(self, namespace: Namespace, queue: Queue, packet: Packet, model: PacketModel) -> None:
        """Impair each copy of a packet independently. The first survivor is the queued original."""
        passed = False
        for _ in range(model.copies()):
            due = model.due(now(), _link(packet.data), packet.size)
            if due is None:
                continue
            corrupted = flip_bit(packet.data, self._random) if model.corrupts() else None
            if passed:
                self._put(due, namespace, None, corrupted or packet.data)
            else:
                passed = True
                verdict = (
                    queue.accept(packet) if corrupted is None else queue.accept_changed(packet, corrupted)
                )
                self._put(due, namespace, queue, verdict)
        if not passed:
            namespace.verdicts[queue].append(queue.drop(packet))

    def _put(self, due: float, space: Namespace, queue: Queue | None, packet: bytes) -> None:
        self._order += 1
        heapq.heappush(self._waiting, (due, self._order, space, queue, packet))

    def _release(self, until: float) -> None:
        waiting = self._waiting
        while waiting and waiting[0][0] <= until:
            _, _, space, queue, packet = heapq.heappop(waiting)
            if queue is None:
                space.flush()  # a duplicate must not overtake packets that were due earlier
                space.sender.send(packet)
            else:
                space.verdicts[queue].append(packet)
        for space in self._spaces.values():
            space.flush()

    # --- control messages

    def _read_commands(self) -> bool:
        """Handle all pending commands and return whether the agent is still connected."""
        while True:
            try:
                data, fds, _, _ = socket.recv_fds(self._control, LARGEST + 1024, 1)
            except BlockingIOError:
                return True
            except OSError:
                return False
            if not data:
                return False
            self._handle_command(json.loads(data), fds)

    def _handle_command(self, command: dict[str, Any], fds: list[int]) -> None:
        if "classes" in command:
            for class_id, impairment in command["classes"]:
                self._classes[class_id] = PacketModel(Impairment(*impairment), self._random.random)
        elif "forget" in command:
            for class_id in command["forget"]:
                self._classes.pop(class_id, None)
        elif "open" in command:
            error = self._open(command["open"], fds[0])
            self._send({"open": command["open"], "error": error})
        elif "shut" in command:
            self._shut(command["shut"])
        elif "ping" in command:
            self._send({"pong": command["ping"]})

    def _open(self, key: str, namespace: int) -> str | None:
        try:
            syscalls.setns(namespace)
            try:
                space = Namespace()
            finally:
                syscalls.setns(self._home)
        except OSError as problem:
            return f"the NFQUEUE queues {BULK} and {WHOLE} cannot be opened: {problem}"
        finally:
            os.close(namespace)
        self._shut(key)
        self._spaces[key] = space
        for queue in space.queues:
            self._owner[queue] = space
            self._queues[queue.fileno()] = queue
            self._poll.register(queue, select.EPOLLIN)
        return None

    def _shut(self, key: str) -> None:
        """Stop serving a namespace and release its queued packets immediately."""
        space = self._spaces.get(key)
        if space is None:
            return
        for one in sorted(self._waiting):
            if one[2] is space and one[3] is not None:
                space.verdicts[one[3]].append(one[4])
        self._waiting[:] = [one for one in self._waiting if one[2] is not space]
        heapq.heapify(self._waiting)
        self._release(0.0)
        del self._spaces[key]
        for queue in space.queues:
            self._poll.unregister(queue)
            del self._owner[queue], self._queues[queue.fileno()]
        space.close()

    def _report_drops(self) -> None:
        """Report packets that the kernel dropped because the engine did not read them in time."""
        lost = 0
        for queue in self._owner:
            lost += queue.lost
            queue.lost = 0
        if lost:
            self._send({"lost": lost})

    def _send(self, message: dict[str, Any]) -> None:
        with contextlib.suppress(BlockingIOError, BrokenPipeError, ConnectionResetError):
            self._control.send(json.dumps(message).encode())


def _link(head: bytes) -> bytes:
    """Return a packet's source and destination addresses, which identify its link."""
    return head[8:40] if head[:1] and head[0] >> 4 == 6 else head[12:20]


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


def _run_child(control: socket.socket, parent: int) -> NoReturn:
    code = 1
    try:
        syscalls.die_with_parent(signal.SIGKILL)
        if os.getppid() != parent:
            os._exit(1)
        signal.set_wakeup_fd(-1)
        for number in (signal.SIGCHLD, signal.SIGTERM, signal.SIGHUP):
            signal.signal(number, signal.SIG_DFL)
        signal.signal(signal.SIGINT, signal.SIG_IGN)
        _close_other_fds(control)
        scheduling_priority.raise_priority()
        # The engine creates no reference cycles, and a GC pause would delay packets.
        gc.disable()
        ctypes.CDLL(None).prctl(_PR_SET_TIMERSLACK, 1, 0, 0, 0)
        PacketEngine(control).run()
        code = 0
    except BaseException:
        import traceback

        traceback.print_exc()
    finally:
        os._exit(code)


def _close_other_fds(control: socket.socket) -> None:
    """Close inherited descriptors except stderr and ``control``, so that their readers can see EOF."""
    null = os.open(os.devnull, os.O_RDWR)
    os.dup2(null, 0)
    os.dup2(null, 1)
    keep = control.fileno()
    os.closerange(3, keep)
    os.closerange(keep + 1, os.sysconf("SC_OPEN_MAX"))
