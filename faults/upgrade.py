"""Upgrade: nodes switch to another version of their program, and optionally roll back."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Annotated, Literal

from pydantic import Field

from faults.fault import Fault, Hit
from faults.fields import Targets
from faults.model import NetworkModel

FIRST_VERSION, LAST_VERSION = "first version", "last version"
VERSION_NAME = r"[A-Za-z0-9][A-Za-z0-9_.+-]*"
VersionName = Annotated[str, Field(pattern=f"^{VERSION_NAME}$")]


class Upgrade(Fault, Targets, kind="upgrade", stays=True):
    """Stops the targets gracefully and starts another version of their program, keeping their data.

    Add ``roll`` for a rolling upgrade: ``roll: {next: synced, within: 30s}`` waits between the nodes.
    With ``for``, each node is rolled back after that time. Without it, the upgrade is permanent, the step
    ends once all targets are upgraded, and further upgrades may follow. A node that is killed or restarted
    returns with the version scheduled for that time. The end of the run changes no node's version, so a
    one-way migration is safe. Only nodes that Seatrial starts or deploys can be upgraded.

    For a chain that stops at an upgrade height, add ``upon``. Each node is then upgraded by itself:
    ``{when: {log: 'NEEDED at height: 24'}, within: 2m, upgrade: {to: v2, upon: halt}}``.
    """

    to: Annotated[str, Field(pattern=f"^(?:{VERSION_NAME}|{FIRST_VERSION}|{LAST_VERSION})$")]
    """Name of the version to run, from the group's ``versions``. With ``last version``, each group that has
    ``versions`` gets its last one, in a step for each name; ``of`` may then name only nodes and groups. If
    the network has a planned ``halt``, that replaces the step's start time and ``roll``. ``first version``
    rolls the upgraded targets back to the version that they began with, which needs no name.
    """
    upon: Literal["halt", "exit"] | None = None
    """Checks the step's ``when`` on each target separately. With ``halt``, a target is upgraded as soon as it
    meets ``when``, whether it still runs or has exited. With ``exit``, it must then also exit by itself.

    From its halt until its new version starts, a target's exits (with any code) and forbidden log lines do
    not count. These are still crashes: an exit before ``when`` is met or of the new version; SIGSEGV, SIGBUS
    or SIGFPE; and, with a ``log`` condition, a different panic during the graceful stop. No node owes
    progress or service while halted targets leave no quorum. Recovery counts from the last target's start. A
    target that has not halted ``within`` the step's limit ends the run, which then cannot hold. A control
    trial performs this upgrade too.

    Prefer a ``log`` condition that names the height. A node can exit before a sample shows its last blocks,
    so a bound needs ``exit`` and a margin of two samples: ``height >= 22`` for an exit at 24.
    """

    def effect(self, model: NetworkModel, hit: Hit) -> NetworkModel:
        """Set the targets' version. A rollback only takes the place of the earlier upgrades."""
        return model if self.to == FIRST_VERSION else model.with_version(hit.targets(), self.to)

    def stops_gracefully(self) -> bool:
        """Return True: the old version gets a signal that it can handle."""
        return True

    def awaits_halts(self) -> bool:
        """Return whether ``upon`` is set."""
        return self.upon is not None

    def conflict(self, other: Fault, nodes: Iterable[str]) -> str | None:
        """Return an error message if another upgrade is active on any of ``nodes``, otherwise None."""
        shared = list(nodes)
        if not shared or not isinstance(other, Upgrade):
            return None
        return f"two upgrades at once of {', '.join(shared[:5])}{' …' if len(shared) > 5 else ''}"

    def claims(self) -> frozenset[str]:
        """Require evidence that the processes run the new version."""
        return frozenset({"version"})
