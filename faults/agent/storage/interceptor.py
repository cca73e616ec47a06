"""The seccomp listeners of nodes whose system calls are intercepted.

A filter cannot be added to a running process. Each process therefore installs its own before exec, and sends
the listener to the agent.
"""

from __future__ import annotations

import os
import select
import socket
from collections.abc import Callable
from functools import partial

from faults.agent.event_loop import Loop
from faults.agent.kernel import seccomp


class Interceptor:
    """Passes each intercepted call and its node's name to ``on_call``, which must reply to it."""

    def __init__(self, loop: Loop) -> None:
        self._loop = loop
        self._sockets: tuple[socket.socket, socket.socket] | None = None
        self.on_call: Callable[[str, seccomp.Call], object] = lambda _, call: call.reply()
        self.on_close: Callable[[int], None] = lambda _: None
        """Receives a listener whose processes have all exited, before its descriptor can be reused."""

    def installer(self, name: str) -> Callable[[], None]:
        """Return the function that a new process of the node ``name`` must call before exec.

        It installs the seccomp filter, and sends the filter's listener to the agent over a socket pair.
        """
        if self._sockets is None:
            self._sockets = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
            receiver, _ = self._sockets
            self._loop.when_readable(receiver.fileno(), partial(self._accept, receiver))
        _, sender = self._sockets

        def install() -> None:
            socket.send_fds(sender, [name.encode()], [seccomp.install()])

        return install

    def _accept(self, receiver: socket.socket) -> None:
        """Receive a new process's seccomp listener, and start serving it."""
        name, listeners, _, _ = socket.recv_fds(receiver, bufsize=4096, maxfds=1)
        for listener in listeners:
            os.set_inheritable(listener, False)
            self._loop.when_readable(listener, partial(self._serve, name.decode(), listener))

    def _serve(self, name: str, listener: int) -> None:
        """Pass a listener's next intercepted call to ``on_call``, or close it once its processes exit."""
        poll = select.poll()  # receiving would block after a hang-up
        poll.register(listener, select.POLLIN)
        for _, events in poll.poll(0):
            if events & select.POLLHUP:
                self.on_close(listener)
                self._loop.forget(listener)
                os.close(listener)
            elif events & select.POLLIN and (call := seccomp.receive(listener)):
                self.on_call(name, call)
