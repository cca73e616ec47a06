"""Set-up steps of a deployed network."""

from __future__ import annotations

import random
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Any

from faults.fault import NodeInfo, Pool
from faults.select import select
from runner.networks.agents.fleet import Fleet
from runner.networks.base import Meanwhile, group_of
from runner.networks.command_variables import node_variables
from runner.networks.deploy.backend import Backend
from runner.networks.deploy.tools import run_tool
from runner.networks.setup_steps import SetupRunner, Values


class DeployedSetup(SetupRunner):
    """Runs steps with targets through the back end, and other steps on the runner's machine."""

    def __init__(
        self, backend: Backend, nodes: Callable[[], Sequence[NodeInfo]], *, run: Path, link: Fleet
    ) -> None:
        """Prepare the set-up steps. ``nodes`` returns the current nodes, and ``run`` is the run's folder."""
        pool = Pool(nodes=tuple(nodes()), rng=random.Random(0), quorum=backend.network.quorum)
        super().__init__(
            backend.network,
            base=backend.folder,
            run=run,
            link=link,
            env=backend.env,
            values=self._variables,
            choose=lambda targets: select(targets, pool),
        )
        self._backend, self._nodes = backend, nodes

    def _variables(self) -> Values:
        """Return each node's command variables."""
        return {
            node.name: node_variables(
                node,
                run=str(self._run_folder),
                data="",
                ports=group_of(self._network, node.name).ports,
                saved=self.saved(node.name),
            )
            for node in self._nodes()
        }

    def _attempt(
        self, name: str | None, argv: Sequence[str], log: Path, within_s: float, meanwhile: Meanwhile
    ) -> Mapping[str, Any]:
        """Run a set-up command once for the node ``name``, or on the runner's machine if that is None.

        Return its exit code (``code``) and stdout (``out``). Its stderr is appended to ``log``, or its stdout
        if it failed without any stderr.
        """
        if name is None:
            code, stdout, stderr = run_tool(
                argv, within_s=within_s, folder=self._base, env=self._env, meanwhile=meanwhile
            )
        else:
            code, stdout, stderr = self._backend.execute(name, argv, within_s, meanwhile)
        with log.open("a", encoding="utf-8") as file:
            file.write(stderr or (stdout if code else ""))
        return {"code": code, "out": stdout}
