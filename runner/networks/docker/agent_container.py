"""Runs the agent in a container on the engine's host, for nodes that a local agent cannot reach.

The container exits when idle, and the engine then removes it. The agent's code is sent through ``docker
exec``, which already implies full control of that host.
"""

from __future__ import annotations

import subprocess
from pathlib import Path

from runner.networks.agents import deployment
from runner.networks.agents.transports import CommandTransport
from runner.networks.base import NetworkError
from runner.networks.docker.engine import DockerEngine

LABEL = "seatrial.run"
DELIVER_WITHIN_S = 60.0
PULL_WITHIN_S = 600.0
"""The timeout for ``docker run``, which may have to pull the image."""
IDLE_TIMEOUT_S = 10.0
"""How long the container outlives its daemon, which has healed by then."""
_MOUNTS = (deployment.STATE, "/sys/fs/cgroup")


class AgentContainer:
    """The agent container of one run. The constructor starts it or raises NetworkError."""

    def __init__(self, engine: DockerEngine, image: str, *, run: str, key: str) -> None:
        """Start a container from ``image`` for the run named ``run``, and upload the agent's code to it.

        ``key`` identifies the network, and names the agent's state directory.
        """
        self._engine, self._run = engine, run
        self._state = f"{deployment.STATE}/{key}"
        self._name = f"seatrial-{run}"
        host_access = [*deployment.DOCKER_PRIVILEGES, *(f"--volume={path}:{path}" for path in _MOUNTS)]
        # The guard is the container's main process. It exits once no agent has run for the idle timeout.
        guard_command = deployment.guard(self._state, patience_s=IDLE_TIMEOUT_S)
        run_options = [
            "--detach",
            "--rm",
            "--name",
            self._name,
            "--label",
            f"{LABEL}={run}",
            "--entrypoint",
            guard_command[0],
        ]
        try:
            engine.run("run", *run_options, *host_access, image, *guard_command[1:], within_s=PULL_WITHIN_S)
            self._upload_agent()
        except NetworkError as error:
            self.remove()
            raise NetworkError(f"cannot start the agent from the image '{image}': {error}") from None

    def transport(self, complaints: Path) -> CommandTransport:
        """Return the transport to the container's agent daemon. ``complaints`` collects its stderr."""
        attach = deployment.attach(self._state, self._run)
        return CommandTransport(
            attach=self._exec_command(attach),
            heal=self._exec_command(deployment.heal(self._state)),
            state=Path(self._state),
            run=self._run,
            complaints=complaints,
        )

    def remove(self) -> None:
        """Stop the container, which heals first. If this fails, it exits on its own later."""
        try:
            self._engine.run("stop", "--time", "30", self._name, within_s=60)
        except NetworkError:
            return

    def _exec_command(self, argv: list[str]) -> list[str]:
        return self._engine.command("exec", "--interactive", self._name, *argv)

    def _upload_agent(self) -> None:
        """Send the agent's code archive into the container and unpack it there. Raises NetworkError."""
        try:
            result = subprocess.run(
                self._exec_command(deployment.unpack()),
                input=deployment.archive(),
                capture_output=True,
                timeout=DELIVER_WITHIN_S,
                check=False,
            )
        except subprocess.TimeoutExpired:
            raise NetworkError(f"uploading the agent's code timed out after {DELIVER_WITHIN_S:g} s") from None
        if result.returncode:
            error_lines = result.stderr.decode(errors="replace").strip().splitlines()
            last_line = error_lines[-1] if error_lines else "no error output"
            raise NetworkError(last_line.removeprefix("seatrial: "))
