"""The standard gate with default settings, beside the time that its trials would take one after another.

The network has five etcd members, which are upgraded from 3.5 to 3.6. Target: a launch within 10 minutes.
"""

import argparse
import os
import tempfile
import time
from pathlib import Path

import yaml

import seatrial

NETWORK = Path(__file__).resolve().parents[2] / "scenarios/etcd/release-network.yaml"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--old", default="etcd-3.5.30")
    parser.add_argument("--new", default="etcd-3.6.18")
    parser.add_argument("--nodes", type=int, default=5)
    parser.add_argument("--skip", action="append", default=[], metavar="SCENARIO")
    args = parser.parse_args()
    network = yaml.safe_load(NETWORK.read_text())
    network["nodes"]["count"] = args.nodes
    network |= {"skip": dict.fromkeys(args.skip, "not measured")} if args.skip else {}
    with tempfile.TemporaryDirectory() as out:
        (file := Path(out, "etcd.yaml")).write_text(yaml.safe_dump(network, sort_keys=False))
        began, before = time.monotonic(), sum(os.times()[:4])
        params = {"old": args.old, "new": args.new}
        gate = seatrial.gate(network=file, params=params, out=out, progress=False, allow_same=True)
        took_s, trials = time.monotonic() - began, gate.data["trials"]
        print(
            f"{gate.decision} in {took_s:.0f} s; {len(trials)} trials took "
            f"{sum(one['took_s'] for one in trials):.0f} s; CPU {sum(os.times()[:4]) - before:.0f} s; "
            f"load {os.getloadavg()[0]:.1f}"
        )


if __name__ == "__main__":
    main()
