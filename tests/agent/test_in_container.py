"""The agent runs inside a real container and injects faults into neighbouring containers."""

from __future__ import annotations

import json
import os
import secrets
import socket
import subprocess
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from runner.networks.agents import deployment
from tests import external_network, kernel_snapshot
from tests.agent.host_agent_client import FoundAgent
from tests.builders.agent_lab import cuts, wait_for
from tests.dockerd import IMAGE, Engine, engine

pytestmark = [pytest.mark.root, pytest.mark.timeout(400)]

PORT = 7000


class Network:
    """Three containers n1, n2, n3 of an engine, and a container for the agent; ``state`` is its folder."""

    def __init__(self, docker: Engine, state: Path) -> None:
        self.engine, self.docker, self.state = docker, docker.docker, state
        self.mark = f"inside-{secrets.token_hex(3)}"
        self.names = ["n1", "n2", "n3"]

    def __enter__(self) -> Network:
        self.docker("network", "create", self.mark)
        program = ["python3", "-c", Path(external_network.__file__).read_text()]
        for name in self.names:
            where = ["--name", self.called(name), "--network", self.mark]
            self.docker("run", "--detach", *where, IMAGE, *program, name, str(PORT), "::", self.mark)
        self.begin_agent()
        assert wait_for(lambda: all(self.ask("n1", n) for n in self.names))
        return self

    def __exit__(self, *_: object) -> None:
        self.docker("rm", "--force", *map(self.called, ["agent", *self.names]), check=False)
        self.docker("network", "rm", self.mark, check=False)

    def called(self, name: str) -> str:
        return f"{self.mark}-{name}"

    def begin_agent(self) -> None:
        """Start a container for the agent and copy the agent's code into it."""
        mounts = [f"{self.state.parent}:{self.state.parent}", "/sys/fs/cgroup:/sys/fs/cgroup"]
        arguments = [*deployment.DOCKER_PRIVILEGES, *(w for m in mounts for w in ("--volume", m))]
        guard = deployment.guard(str(self.state), patience_s=1.0)
        self.docker("run", "--detach", "--name", self.called("agent"), *arguments, IMAGE, *guard)
        with subprocess.Popen(self.inside(deployment.unpack()), stdin=subprocess.PIPE) as process:
            assert process.stdin
            process.stdin.write(deployment.archive())
            process.stdin.flush()
            assert process.wait(60) == 0  # with its input still open

    def inside(self, argv: list[str]) -> list[str]:
        """A command in the agent's container."""
        return ["docker", "-H", self.engine.host, "exec", "--interactive", self.called("agent"), *argv]

    def agent(self) -> FoundAgent:
        return FoundAgent(
            folder=str(self.state), proxy=self.inside(deployment.attach(str(self.state), "test"))
        )

    def described(self) -> list[dict[str, Any]]:
        return [
            {
                "name": n,
                "find": {"container": self.of(n, "{{.Id}}")},
                "ports": {"api": PORT},
                "back": ["docker", "-H", self.engine.host, "start", self.called(n)],
            }
            for n in self.names
        ]

    def of(self, name: str, what: str) -> str:
        return self.docker("inspect", "--format", what, self.called(name))

    def pid(self, name: str) -> int:
        return int(self.of(name, "{{.State.Pid}}"))

    def connect(self, a: str, b: str) -> socket.socket:
        """A connection from inside a to b's program. Raises OSError."""
        to = "127.0.0.1" if a == b else self.of(b, "{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}")
        space = f"/proc/{self.pid(a)}/ns/net"
        sock: socket.socket = external_network.inside(space, lambda: socket.create_connection((to, PORT), 1))
        return sock

    def connects(self, a: str, b: str) -> bool:
        """Whether packets pass both ways; b's program need not run."""
        try:
            self.connect(a, b).close()
        except OSError:
            return False
        return True

    def ask(self, a: str, b: str) -> dict[str, Any] | None:
        """Return the response of b's program to a request from a."""
        try:
            with self.connect(a, b) as stream:
                stream.sendall(b"GET / HTTP/1.0\r\n\r\n")
                response = b"".join(iter(lambda: stream.recv(4096), b""))
            return dict(json.loads(response.split(b"\r\n\r\n", 1)[1]))
        except OSError, IndexError:
            return None

    def ahead_s(self, name: str) -> float:
        response = self.ask(name, name)
        return (int(response["clock_ns"]) - time.time_ns()) / 1e9 if response else 0.0

    def snapshot(self, *names: str) -> kernel_snapshot.Snapshot:
        spaces: dict[str, kernel_snapshot.Namespace] = {
            n: f"/proc/{self.pid(n)}/ns/net" for n in names or self.names
        }
        return kernel_snapshot.snapshot(spaces)


@pytest.fixture
def network(tmp_path: Path) -> Iterator[Network]:
    with Network(engine(), tmp_path / "state" / "key") as external:
        yield external


def stopped(pid: int) -> bool:
    return Path(f"/proc/{pid}/stat").read_text().rsplit(")", 1)[1].split()[0] in "Tt"


CUT = cuts([["n1"], ["n2"]], (0, 1), (1, 0))
STATE: dict[str, Any] = {
    **CUT,
    "status": {"n1": {"is": "paused"}},
    "clocks": {"n2": {"offset_s": 3600.0}},
    "limits": {"n2": {"cpu": 0.5}},
}


@pytest.mark.full
def test_faults_apply_to_neighbouring_containers_and_are_fully_removed(network: Network) -> None:
    before = network.snapshot()
    with network.agent() as agent:
        found = agent.ask("attach", nodes=network.described())["nodes"]
        assert {n: p["pids"] for n, p in found.items()} == {n: [network.pid(n)] for n in network.names}
        assert agent.change(1, STATE)["problems"] == []
        agent.event("paused", node="n1")
        assert stopped(network.pid("n1"))
        assert [network.connects("n2", n) for n in ("n1", "n3")] == [False, True]
        assert abs(network.ahead_s("n2") - 3600) < 5
        agent.change(2)
        agent.event("resumed", node="n1")
        assert all(network.ask("n1", n) for n in network.names)
        assert kernel_snapshot.difference(before, network.snapshot()) == []

        agent.change(3, CUT | {"status": {"n1": {"is": "down"}}})
        agent.event("down", node="n1")
        assert wait_for(lambda: network.of("n1", "{{.State.Status}}") == "exited")
        agent.change(4, CUT)
        assert agent.event("started", node="n1", why="heal")["pid"] == network.pid("n1")
        agent.event("place", node="n1", netns=os.stat(f"/proc/{network.pid('n1')}/ns/net").st_ino)
        assert wait_for(lambda: network.ask("n3", "n1"))
        assert not network.connects("n2", "n1")
        assert agent.ask("bye") == {"left": []}
    assert network.ask("n2", "n1")
    assert wait_for(lambda: network.of("agent", "{{.State.Status}}") == "exited", 30)  # by itself
    assert not network.state.exists()


@pytest.mark.full
def test_heal_undoes_the_faults_of_an_agent_whose_container_was_killed(network: Network) -> None:
    before = network.snapshot("n1", "n2")
    agent = network.agent()
    try:
        agent.ask("attach", nodes=network.described())
        agent.change(1, {**STATE, "status": {**STATE["status"], "n3": {"is": "down"}}})
        agent.event("paused", node="n1")
        agent.event("down", node="n3")
        agent.ask("renew", lease=3)
        network.docker("kill", network.called("agent"))
    finally:
        agent.process.kill()  # a client of the engine does not hear that the container is gone
    assert not os.path.exists(f"/proc/{agent.pid}/ns/net")
    assert wait_for(lambda: network.connects("n2", "n1"))  # healed by the kernel, without any agent
    assert stopped(network.pid("n1"))
    assert abs(network.ahead_s("n2") - 3600) < 5

    network.docker("rm", network.called("agent"))
    network.begin_agent()
    done = subprocess.run(
        network.inside(deployment.heal(str(network.state))), capture_output=True, check=True
    )
    healed = json.loads(done.stdout)
    assert healed["left"] == []
    assert {r["what"] for r in healed["undone"]} == {"table", "stopped", "clock", "down", "group"}
    assert wait_for(lambda: all(network.ask("n2", n) for n in network.names))
    assert abs(network.ahead_s("n2")) < 5
    assert kernel_snapshot.difference(before, network.snapshot("n1", "n2")) == []
