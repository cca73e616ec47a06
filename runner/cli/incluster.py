"""Submits a trial as a Kubernetes Job, streams its journal and unpacks its result."""

from __future__ import annotations

import contextlib
import copy
import io
import itertools
import json
import tarfile
import time
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Any

from runner.cli import inside
from runner.gates.errors import SetupError

if TYPE_CHECKING:
    from runner.networks.kubernetes.errand import Errand
    from runner.scenario.model import Scenario

LONGEST = 128 * 1024 - 64
"""Size limit of one environment variable in bytes, just below Linux's MAX_ARG_STRLEN."""
INSIDE = ("python3", "-m", "runner.cli.inside")
AGAIN_WITHIN_S = 60.0
"""How long to retry a lost cluster connection while following a trial."""
PAUSE_S = 1.0


def submit(scenario: Scenario, words: Sequence[str], *, image: str) -> tuple[Errand, str]:
    """Create the trial's Job; return it and its kubeconfig context. Raises SetupError or NetworkError."""
    from runner.networks.kubernetes.agents import agents_in, image_of
    from runner.networks.kubernetes.cluster import Cluster
    from runner.networks.kubernetes.errand import Errand
    from runner.networks.kubernetes.login import SERVICE_ACCOUNT_ONLY
    from runner.networks.kubernetes.rights import ACCOUNT

    network = scenario.network
    if network.driver != "kubernetes":
        raise SetupError(f"--in-cluster is for networks with 'driver: kubernetes', not '{network.driver}'")
    require_self_contained(scenario)
    trial = packed(scenario, words)
    if len(trial) > LONGEST:
        raise SetupError(
            f"the scenario is too large for --in-cluster ({len(trial) >> 10} KiB): select fewer nodes"
        )
    cluster = Cluster(str(network.place.get("context", "")))
    errand = Errand.send(
        cluster,
        agents_in(network.place),
        image=image or image_of(network.place),
        account=ACCOUNT,
        argv=INSIDE,
        environment={**SERVICE_ACCOUNT_ONLY, inside.TRIAL: trial},
    )
    return errand, cluster.context


def packed(scenario: Scenario, words: Sequence[str]) -> str:
    """Serialize a trial without its kubeconfig context, which is not needed inside the cluster."""
    import yaml

    resolved = copy.deepcopy(dict(scenario.resolved))
    resolved["network"] = {k: v for k, v in resolved["network"].items() if k != "context"}
    return inside.packed(yaml.safe_dump(resolved, sort_keys=False, allow_unicode=True), words)


def require_self_contained(scenario: Scenario) -> None:
    """Raise SetupError if the scenario needs local files, since only the scenario itself is uploaded."""
    local = [p for p in scenario.programs if any((Path(scenario.home) / f).exists() for f in p.beside)]
    problems = tuple(
        f"{p.at.file}:{p.at.line}:{p.at.column}: {p.kind} '{p.name}' needs a local file ({p.runs})"
        for p in local
    )
    if local:
        raise SetupError(
            "--in-cluster uploads only the scenario: install these files in the image for --image",
            problems,
        )


def stream_events(errand: Errand) -> Iterator[dict[str, Any]]:
    """Stream the journal to its end, reconnecting as needed. Raises NetworkError."""
    from runner.networks.base import NetworkError
    from runner.networks.kubernetes.errand import Over

    seen, heard = 0, time.monotonic()
    while True:
        try:
            for line in errand.lines([*INSIDE, "follow", str(seen)]):
                seen, heard = seen + 1, time.monotonic()
                yield json.loads(line)
            return
        except NetworkError as error:
            if isinstance(error, Over) or time.monotonic() - heard > AGAIN_WITHIN_S:
                raise
            time.sleep(PAUSE_S)


def unpack(result: bytes, out: Path, run: str = "") -> tuple[int, str, Path | None]:
    """Extract a result archive into ``out``; return the exit code, output and run directory.

    ``run`` overrides the directory's name. A name in use gets a numeric suffix. Raises OSError.
    """
    with tarfile.open(fileobj=io.BytesIO(result)) as tar:
        texts = {name: tar.extractfile(name).read().decode(errors="replace") for name in ("code", "said")}  # type: ignore[union-attr]
        runs = [m for m in tar.getmembers() if m.name.startswith("runs/")]
        directory = None
        if runs:
            name = runs[0].name.split("/")[1]
            directory = _free(out, run or name)
            for member in runs:
                member.name = directory.name + member.name.removeprefix(f"runs/{name}")
            tar.extractall(out, runs, filter="data")
    return int(texts["code"]), texts["said"], directory


def _free(out: Path, name: str) -> Path:
    """Create a directory with this name, adding a numeric suffix if it exists."""
    out.mkdir(parents=True, exist_ok=True)
    for number in itertools.count(1):
        path = out / (name if number == 1 else f"{name}-{number}")
        with contextlib.suppress(FileExistsError):
            path.mkdir()
            return path
    raise AssertionError
