"""Gives all trials of a campaign one version of each Helm chart from a repository, also after a resume."""

from __future__ import annotations

import json
import re
from collections.abc import Mapping
from dataclasses import replace
from pathlib import Path

from faults.fault import NodeInfo
from runner.campaigns.errors import SetupError
from runner.campaigns.gate.gate_file import scenario_of
from runner.campaigns.model import Gate, Series
from runner.campaigns.trials import trial_records
from runner.input_files import read_json
from runner.networks import drivers
from runner.networks.base import NetworkError
from runner.networks.description import Network
from runner.records.run_directory import DirectoryError, RunDirectory
from runner.scenario.model import Scenario

FILE = "charts.json"
_EXACT = re.compile(r"v?\d+\.\d+\.\d+([-+][\w.+-]+)?")
_HAS_VERSION = re.compile(r"https?://.*|oci://.*/[^/]*[:@][^/]*")
"""An archive's URL, or an OCI reference with a tag or digest."""


class ChartPins:
    """The versions in a campaign's ``charts.json``; ``resumed`` is None for a new one. Raises SetupError."""

    def __init__(self, resumed: Path | None = None) -> None:
        self._versions: dict[tuple[str, str], str] = {}
        """(chart, requested version) → version."""
        self._have_trials_started = resumed is not None and any(
            (resumed / trial_records.FOLDER).glob("*.json")
        )
        if resumed is not None and (file := resumed / FILE).exists():
            try:
                self._versions = {(r["chart"], r["requested"]): str(r["version"]) for r in read_json(file)}
            except (OSError, ValueError, KeyError, TypeError) as error:
                raise SetupError(f"{file}: cannot be read ({error}); restore it, or start again") from None

    def survey(self, network: Network, *, folder: str) -> Mapping[str, tuple[NodeInfo, ...]]:
        """Discover the nodes as ``drivers.survey`` does, from the pinned chart. Raises NetworkError."""
        if network.deploy and (version := self._version_for(network, folder)):
            network = replace(network, deploy=network.deploy.model_copy(update={"chart_version": version}))
        return drivers.survey(network, folder=folder)

    def apply(self, gate: Gate, campaign: Path, scenarios: Mapping[str, Scenario] | None = None) -> Gate:
        """Return the gate with its Helm chart versions pinned. ``scenarios`` is None for a sweep.

        The pins are written to the ``campaign`` folder, unless trials have already started.
        """
        if scenarios is None and not _deploys_chart(gate.series[0]):
            return gate  # a sweep may have thousands of series, all of one scenario
        try:
            series = tuple(
                self._pinned(unpinned, (scenarios or {}).get(unpinned.name)) for unpinned in gate.series
            )
            rows = [
                {"chart": chart, "requested": requested, "version": version}
                for (chart, requested), version in self._versions.items()
            ]
            if rows and not self._have_trials_started:
                RunDirectory(campaign).write(campaign / FILE, json.dumps(rows, indent=2) + "\n")
        except (NetworkError, DirectoryError) as error:
            raise SetupError(f"cannot pin the chart's version: {error}") from None
        return replace(gate, series=series)

    def _pinned(self, series: Series, scenario: Scenario | None) -> Series:
        """Return the series with its chart version overridden by the pin, if it needs one."""
        scenario = scenario or scenario_of(series)
        if not (scenario and (version := self._version_for(scenario.network, scenario.folder))):
            return series
        return replace(series, sets={**series.sets, "network.deploy.chart_version": json.dumps(version)})

    def _version_for(self, network: Network, folder: str) -> str:
        """Return the version to pin, or "" if the network has no chart whose version can change.

        ``folder`` is the base of a local chart's path.
        """
        deploy = network.deploy
        if deploy is None or deploy.helm is None:
            return ""
        from runner.networks.deploy.kubernetes.helm import Helm, is_local

        chart, requested = deploy.helm, deploy.chart_version or ""
        key = (chart, requested)
        # A local chart, or a chart name or request that gives one exact version, needs no pin.
        is_exact = (
            is_local(chart, Path(folder)) or _HAS_VERSION.fullmatch(chart) or _EXACT.fullmatch(requested)
        )
        # Look up the current version only once, and never after trials have started.
        if key not in self._versions and not (is_exact or self._have_trials_started):
            self._versions[key] = Helm(deploy.within.seconds()).chart_metadata(chart, requested)["version"]
        return self._versions.get(key, "")


def _deploys_chart(series: Series) -> bool:
    scenario = scenario_of(series)
    return bool(scenario and scenario.network.deploy and scenario.network.deploy.helm)
