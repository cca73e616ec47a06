"""Seatrial's Python API. Each name is imported on first use, so ``import seatrial`` is instant."""

from __future__ import annotations

from importlib import import_module

from seatrial._launcher import main as main
from seatrial._launcher import use_own_packages as _use_own_packages

_EXPORTS = {
    "runner": ("__version__",),
    "runner.predicates.custom": ("NetworkCheck", "NodeCheck"),
    "runner.api.campaign_session": ("CampaignResult",),
    "runner.api.errors": (
        "CampaignInterrupt",
        "InconclusiveError",
        "InputError",
        "MissingExtraError",
        "NotHealedError",
        "NotHeldError",
        "RunError",
        "SeatrialError",
        "ViolatedError",
    ),
    "runner.api.figure": ("Figure",),
    "runner.api.gates": ("GateResult", "InCluster", "gate"),
    "runner.api.healing": ("HealReport", "heal"),
    "runner.api.searches": ("SearchResult", "explore"),
    "runner.api.sweeps": ("sweep",),
    "runner.api.live_network": ("InjectedFault", "Network", "Sample", "network"),
    "runner.api.running": ("run",),
    "runner.api.stored_campaign": ("Campaign", "Gate", "open_gate", "open_sweep"),
    "runner.api.stored_run": ("Run", "open_run"),
    "runner.records.verdict": ("ExpectationVerdict", "Verdict"),
}
"""The public names, by defining module. The imports below repeat them for type checkers."""

TYPE_CHECKING = False  # importing typing would delay every command
if TYPE_CHECKING:
    from runner import __version__ as __version__
    from runner.api.campaign_session import CampaignResult as CampaignResult
    from runner.api.errors import CampaignInterrupt as CampaignInterrupt
    from runner.api.errors import InconclusiveError as InconclusiveError
    from runner.api.errors import InputError as InputError
    from runner.api.errors import MissingExtraError as MissingExtraError
    from runner.api.errors import NotHealedError as NotHealedError
    from runner.api.errors import NotHeldError as NotHeldError
    from runner.api.errors import RunError as RunError
    from runner.api.errors import SeatrialError as SeatrialError
    from runner.api.errors import ViolatedError as ViolatedError
    from runner.api.figure import Figure as Figure
    from runner.api.gates import GateResult as GateResult
    from runner.api.gates import InCluster as InCluster
    from runner.api.gates import gate as gate
    from runner.api.healing import HealReport as HealReport
    from runner.api.healing import heal as heal
    from runner.api.live_network import InjectedFault as InjectedFault
    from runner.api.live_network import Network as Network
    from runner.api.live_network import Sample as Sample
    from runner.api.live_network import network as network
    from runner.api.running import run as run
    from runner.api.searches import SearchResult as SearchResult
    from runner.api.searches import explore as explore
    from runner.api.stored_campaign import Campaign as Campaign
    from runner.api.stored_campaign import Gate as Gate
    from runner.api.stored_campaign import open_gate as open_gate
    from runner.api.stored_campaign import open_sweep as open_sweep
    from runner.api.stored_run import Run as Run
    from runner.api.stored_run import open_run as open_run
    from runner.api.sweeps import sweep as sweep
    from runner.predicates.custom import NetworkCheck as NetworkCheck
    from runner.predicates.custom import NodeCheck as NodeCheck
    from runner.records.verdict import ExpectationVerdict as ExpectationVerdict
    from runner.records.verdict import Verdict as Verdict
else:
    __all__ = ["main", *(name for names in _EXPORTS.values() for name in names)]

    def __getattr__(name: str) -> object:
        for module, names in _EXPORTS.items():
            if name in names:
                _use_own_packages()
                return getattr(import_module(module), name)
        raise AttributeError(f"module 'seatrial' has no attribute {name!r}")

    def __dir__() -> list[str]:
        return __all__
