"""The driver registry and dispatch functions. A new driver needs a module and an entry here."""

from __future__ import annotations

import importlib
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from typing import TYPE_CHECKING, Any, NamedTuple

from faults.conditions.condition import OnLinks
from faults.fault import NodeInfo
from faults.fields import Values
from faults.plugins import PluginError
from faults.registry import Registry
from runner.networks.base import Driver, describe_nodes
from runner.networks.capability import Capability
from runner.networks.config import DiscoveredGroup, DriverKeys
from runner.networks.description import Network

if TYPE_CHECKING:
    from runner.networks.agents.state_directories import HealResult


class DriverEntry(NamedTuple):
    """The import paths of a driver's two classes, each as ``module:class``."""

    driver_class: str
    """The driver class, called with ``(network, folder=…)``; ``folder`` contains the scenario file."""
    keys: str
    """The ``config.DriverKeys`` subclass; separate so that parsing avoids the slow driver import."""


_BUILTIN: Mapping[str, DriverEntry] = {
    "local": DriverEntry("runner.networks.local:LocalDriver", "runner.networks.config:LocalSettings"),
    "attach": DriverEntry("runner.networks.attach:AttachDriver", "runner.networks.config:AttachSettings"),
    "ssh": DriverEntry("runner.networks.ssh:SshDriver", "runner.networks.inventory.config:SshSettings"),
    "docker": DriverEntry(
        "runner.networks.docker.driver:DockerDriver", "runner.networks.docker.config:DockerSettings"
    ),
    "kubernetes": DriverEntry(
        "runner.networks.kubernetes.driver:KubernetesDriver",
        "runner.networks.kubernetes.config:KubernetesSettings",
    ),
}


def _plugin_entry(name: str, entry: object) -> DriverEntry:
    """Validate a plug-in's driver entry by importing both of its classes. Raises PluginError."""
    if not isinstance(entry, DriverEntry):
        raise PluginError("it must be a runner.networks.drivers.DriverEntry")
    try:
        _driver_class, keys_class = map(_import_object, entry)
    except Exception as error:
        raise PluginError(f"importing its classes raised {type(error).__name__}: {error}") from error
    if not (isinstance(keys_class, type) and issubclass(keys_class, DriverKeys)):
        raise PluginError(f"{entry.keys} must be a subclass of runner.networks.config.DriverKeys")
    # A misnamed property would leave its default in place, and so drop the driver's restriction.
    if unknown := sorted(_properties(keys_class) - _properties(DriverKeys)):
        known = ", ".join(sorted(_properties(DriverKeys) - _properties(Values)))
        raise PluginError(
            f"{entry.keys} defines {', '.join(unknown)}, which Seatrial does not read: use one of {known}, "
            "or begin a name of your own with an underscore"
        )
    return entry


def _properties(keys_class: type[Values]) -> set[str]:
    """Return the names of the public class variables and class methods, apart from validators."""
    decorators = keys_class.__pydantic_decorators__
    methods = {
        name
        for base in keys_class.__mro__
        for name, member in vars(base).items()
        if isinstance(member, classmethod | staticmethod)
    }
    names = (methods | keys_class.__class_vars__) - {
        *decorators.field_validators,
        *decorators.model_validators,
    }
    return {name for name in names if not name.startswith("_")}


DRIVERS = Registry("driver", _BUILTIN, _plugin_entry)
"""The drivers, keyed by the value of ``network.driver``."""


def driver_keys(name: str) -> type[DriverKeys]:
    """Return the class that defines a driver's ``network`` keys and static properties."""
    cls: type[DriverKeys] = _import_object(DRIVERS[name].keys)
    return cls


def group_of(name: str) -> type[DiscoveredGroup] | None:
    """Return the group model of a driver with discovery, or None for other drivers."""
    return driver_keys(name).groups if name in DRIVERS else None


def driver_of(network: Network, *, folder: str) -> Driver:
    """Construct the driver for a network, without starting or contacting anything."""
    if network.deploy is not None:
        from runner.networks.deploy.driver import DeployedDriver

        return DeployedDriver(network, folder=folder, attach=_class_of(network.driver))
    driver: Driver = _class_of(network.driver)(network, folder=folder)
    return driver


def survey(network: Network, *, folder: str) -> Mapping[str, tuple[NodeInfo, ...]]:
    """Discover the nodes of each group, in a stable order, without changing anything.

    This is for networks whose members are not known yet (``Network.surveyed`` is false). ``folder`` is the
    scenario's folder. A group without matches is empty. Raises NetworkError if the platform is unreachable,
    and Missing if a node lacks its zone or stake.
    """
    if network.deploy is not None:
        from runner.networks.deploy.backend import predict_nodes

        return predict_nodes(network, folder=folder)
    nodes: Mapping[str, tuple[NodeInfo, ...]] = _class_of(network.driver).survey(network, folder=folder)
    return nodes


def planned_resources(network: Network) -> Sequence[str]:
    """Describe the resources that a run would create, apart from faults, without creating them.

    Most drivers create none. Raises NetworkError if the run would be rejected.
    """
    if network.deploy is not None:
        return [f"a fresh network from 'deploy.{network.deploy.kind}', and an agent on each of its hosts"]
    hook = getattr(_class_of(network.driver), "planned_resources", None)
    return [] if hook is None else list(hook(network))


def heal(network: Network) -> Iterator[tuple[str, HealResult]]:
    """Undo the faults that dead runs left on remote hosts; yield each location and its result.

    ``state_directories.heal_all`` covers agents on this machine. Raises NetworkError.
    """
    hook = getattr(_class_of(network.driver), "heal", None)
    return iter(()) if hook is None else hook(network)


def installed() -> Iterator[Capability]:
    """Check each driver's prerequisites on this machine, without remote calls or changes."""
    for name in DRIVERS:
        if hook := getattr(_class_of(name), "installed", None):
            yield hook()


def examine(name: str, place: Mapping[str, Any]) -> Iterator[Capability]:
    """Check, without changing anything, that the driver ``name`` could run a trial in an environment.

    ``place`` has the driver settings that select the environment; an empty mapping selects the defaults. A
    driver without an ``examine`` method is only checked for being installed on this machine.
    """
    driver = _class_of(name)
    if hook := getattr(driver, "examine", None):
        yield from hook(place)
    elif hook := getattr(driver, "installed", None):
        # The trial uses this driver, so its prerequisite is required rather than optional.
        yield replace(hook(), needed=True)


def unsupported_conditions(network: Network, condition: OnLinks) -> Sequence[str]:
    """Describe the parts of a link condition that the driver cannot apply, without I/O."""
    return (
        list(driver_keys(network.driver).unsupported_conditions(network, condition))
        if network.driver in DRIVERS
        else []
    )


def nodes_of(network: Network) -> Sequence[NodeInfo]:
    """Return a network's nodes for planning: no addresses, and no I/O."""
    return describe_nodes(network)


def lease_of(network: Network) -> float:
    """Return the default lease of the network's driver, in seconds."""
    return float(_class_of(network.driver).lease_s)


def _class_of(name: str) -> type[Any]:
    cls: type[Any] = _import_object(DRIVERS[name].driver_class)
    return cls


def _import_object(import_path: str) -> Any:
    """Import the object that ``module:name`` refers to."""
    module, _, name = import_path.partition(":")
    return getattr(importlib.import_module(module), name)


def is_created(network: Network) -> bool:
    """Return whether each run starts or deploys the network for itself."""
    return driver_keys(network.driver).starts_nodes or network.deploy is not None


def is_disposable(network: Network) -> bool:
    """Return whether a run may erase the network's data, and stop all its nodes."""
    return network.disposable or is_created(network)
