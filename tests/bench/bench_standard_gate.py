"""The standard gate with default settings, beside the time that its trials would take one after another.

``etcd``: five members, upgraded from 3.5 to 3.6. Target: a launch within 10 minutes.
``bugs``: the built-in network, with each planted bug only in the new version. Targets: at least 19 refusals,
in a median of 3 minutes, including the repeat on the previous version.
``healthy``: the built-in network without a bug. Any other argument is the name of one bug.
"""

from __future__ import annotations

import argparse
import os
import statistics
import tempfile
import time
from pathlib import Path

import yaml

import seatrial
from faults.fields import as_list
from runner.devnet import bugs

SCENARIOS = Path(__file__).resolve().parents[2] / "scenarios"


def measure(name: str, out: Path, params: dict[str, str], scale: int) -> tuple[str, float]:
    """Print and return the decision and the duration of one gate."""
    source = "etcd/release-network.yaml" if name == "etcd" else "standard/network.yaml"
    network = yaml.safe_load((SCENARIOS / source).read_text())
    groups = as_list(network["nodes"])
    groups[-1]["count"] *= scale
    for group in groups if name not in ("etcd", "healthy") else ():
        group["versions"]["v2"] = {"bugs": [name]}
    (file := out / f"{name}.yaml").write_text(yaml.safe_dump(network, sort_keys=False))
    began, before = time.monotonic(), sum(os.times()[:4])
    gate = seatrial.gate(network=file, params=params if name == "etcd" else {}, out=out, progress=False)
    took_s, trials = time.monotonic() - began, gate.data["trials"]
    failures = ", ".join(f"{one['scenario']} ({one['failure']})" for one in gate.data.get("regressions", ()))
    print(
        f"{name}: {gate.decision} in {took_s:.0f} s; {len(trials)} trials took "
        f"{sum(one['took_s'] for one in trials):.0f} s; CPU {sum(os.times()[:4]) - before:.0f} s; "
        f"load {os.getloadavg()[0]:.1f}; {failures or 'no failure'}",
        flush=True,
    )
    return gate.decision, took_s


def main() -> None:
    """Run one gate after another."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("names", nargs="*", default=["etcd"])
    parser.add_argument("--old", default="etcd-3.5.30")
    parser.add_argument("--new", default="etcd-3.6.18")
    parser.add_argument("--scale", type=int, default=1, help="a factor on the number of nodes")
    parser.add_argument("--out", type=Path, help="an existing folder in which to keep the gates")
    args = parser.parse_args()
    names = [one for name in args.names for one in (bugs.catalogue() if name == "bugs" else [name])]
    params = {"old": args.old, "new": args.new}
    with tempfile.TemporaryDirectory() as folder:
        results = [measure(name, args.out or Path(folder), params, args.scale) for name in names]
    if refusals := [took_s for decision, took_s in results if decision == "do not launch"]:
        print(
            f"{len(refusals)} of {len(results)} refused, in a median of {statistics.median(refusals):.0f} s"
        )


if __name__ == "__main__":
    main()
