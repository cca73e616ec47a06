"""A minimal fork server for the agent protocol: it forks a sleeping process, or as ``config`` specifies."""

from __future__ import annotations

import ctypes
import json
import os
import select
import socket
import sys
import time

_libc = ctypes.CDLL(None)


def main() -> None:
    """Serve until the agent closes the socket."""
    agent = socket.socket(fileno=int(os.environ["SEATRIAL_SPAWNER_FD"]))
    rest = b""
    descriptors: list[int] = []
    while True:
        if select.select([agent], [], [], 0.01)[0]:
            data, fds, _, _ = socket.recv_fds(agent, 1 << 16, 16)
            if not data:
                return
            descriptors += fds
            *lines, rest = (rest + data).split(b"\n")
            for line in lines:
                fork(agent, json.loads(line), descriptors)
        reap(agent)


names: dict[int, str] = {}


def fork(agent: socket.socket, request: dict, descriptors: list[int]) -> None:
    """Start one node."""
    namespace, gate = descriptors.pop(0), descriptors.pop(0)
    if request["config"].get("die"):
        sys.exit(3)
    if request["config"].get("refuse"):
        agent.sendall(json.dumps({"name": request["name"], "error": "not this one"}).encode() + b"\n")
        return
    pid = os.fork()
    if pid == 0:
        _libc.setns(namespace, 0)
        os.setsid()
        if request["log"]:
            os.dup2(os.open(request["log"], os.O_WRONLY | os.O_CREAT | os.O_APPEND, 0o644), 1)
        if not os.read(gate, 1):
            os._exit(9)
        os.write(1, f"{request['name']} {request['address']}\n".encode())
        time.sleep(request["config"].get("sleep", 1000))
        os._exit(5)
    names[pid] = request["name"]
    os.close(namespace)
    os.close(gate)
    agent.sendall(json.dumps({"name": request["name"], "pid": pid}).encode() + b"\n")


def reap(agent: socket.socket) -> None:
    """Report child processes that have exited."""
    while names:
        pid, status = os.waitpid(-1, os.WNOHANG)
        if not pid:
            return
        code = os.waitstatus_to_exitcode(status)
        agent.sendall(json.dumps({"name": names.pop(pid), "pid": pid, "exit": code}).encode() + b"\n")


main()
