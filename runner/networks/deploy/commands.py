"""The back end for a pair of ``up`` and ``down`` commands."""

from __future__ import annotations

import os
import shutil
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

from faults.fault import NodeInfo
from runner.networks.base import Meanwhile, Missing, Report
from runner.networks.deploy.backend import Backend
from runner.networks.deploy.tools import run_tool

_TARGET_VARIABLES = ("PATH", "DOCKER_HOST", "DOCKER_CONTEXT", "KUBECONFIG")
"""Recorded, so that ``heal`` in another shell runs ``down`` against the same engine or cluster."""


class CommandBackend(Backend):
    """A network that the user's commands create and remove; see ``Backend`` for the contract."""

    def survey(self) -> Mapping[str, tuple[NodeInfo, ...]]:
        """Raise Missing, because the nodes that the user's ``up`` command creates cannot be predicted."""
        text = "the nodes that 'up' creates must be known for planning: list them, such as names: [n1, n2]"
        raise Missing(text, group=self.network.groups[0].name)

    def settings(self) -> Mapping[str, Any]:
        """Return no driver settings: the scenario's own settings select the deployment by ``$deployment``."""
        return {}

    def undo_record(self) -> Mapping[str, Any]:
        """Return the ``down`` command, with the environment, folder and timeout that it needs later.

        Raise Missing if the program of ``up`` or ``down`` cannot be run.
        """
        env = {
            **{variable: os.environ[variable] for variable in _TARGET_VARIABLES if variable in os.environ},
            **self.env,
        }
        for key, command in (("up", self.deploy.up), ("down", self.deploy.down)):
            program = self._argv(command)[0]
            if not shutil.which(self.folder / program if "/" in program else program, path=env.get("PATH")):
                raise Missing(f"deploy.{key}: the program '{program}' is missing or not executable")
        argv, within_s = self._argv(self.deploy.down), self.deploy.within.seconds()
        return {"argv": argv, "env": env, "folder": str(self.folder), "within_s": within_s}

    def create(self, run: Path, report: Report, meanwhile: Meanwhile) -> None:
        """Create the network with the user's ``up`` command. Raises NetworkError if that fails."""
        self.tool(self._argv(self.deploy.up), log=run / "logs" / "deploy.log", meanwhile=meanwhile).checked(
            "'up'"
        )

    def collect_logs(self, logs: Path) -> None:
        """Store the output of the ``logs`` command, if there is one."""
        if self.deploy.logs:
            self.tool(self._argv(self.deploy.logs), log=logs / "network.log").checked("'logs'")

    @staticmethod
    def remove(name: str, record: Mapping[str, Any]) -> None:
        """Remove the network with the user's ``down`` command, which the undo ``record`` holds."""
        folder = Path(record["folder"])
        run_tool(record["argv"], within_s=record["within_s"], folder=folder, env=record["env"]).checked(
            "'down'"
        )

    def _argv(self, command: Sequence[str] | None) -> list[str]:
        """Return a command's arguments with ``$deployment`` expanded."""
        return [self.expand(argument) for argument in command or ()]
