"""The standard gate with default settings, beside another release of Seatrial. Target: a launch in 6 minutes.

The networks are five etcd members and four CometBFT validators; scenarios/known-bugs/install.sh installs the
releases. If the first gate refuses a difference, its waivers are printed and added, and the time to decide
again counts. Later gates must launch with those waivers. The CPU time is that of the whole machine, which
must be otherwise idle. Without --baseline, the baseline is the time of the trials one after another.
"""

import argparse
import json
import subprocess
import sys
import tempfile
import time
from pathlib import Path

import yaml

from runner.campaigns.trials.host_usage import Host

SCENARIOS = Path(__file__).resolve().parents[2] / "scenarios"
RELEASES = {"etcd": ("etcd-3.5.30", "etcd-3.6.18"), "cometbft": ("cometbft-0.38.25", "cometbft-0.38.26")}


def network_of(name):
    if name == "etcd":
        return yaml.safe_load((SCENARIOS / "etcd/release-network.yaml").read_text())
    network = yaml.safe_load((SCENARIOS / "cometbft/network.yaml").read_text())
    del network["needs"], network["operations"]
    nodes = network["nodes"]
    network["setup"][0]["run"][0] = nodes["run"][0] = "$old"
    nodes |= {"version": "old", "versions": {"new": {"run": ["$new", *nodes["run"][1:]]}}}
    return network


def gate(seatrial, *arguments):
    done = subprocess.run([*seatrial, "gate", *arguments, "--json"], stdout=subprocess.PIPE, check=False)
    return json.loads(done.stdout)


def measure(label, seatrial, network, params, out, *, may_accept=False):
    """Run one gate and print its figures. Return the network with the waivers that it needed."""
    out.mkdir(parents=True)
    (file := out / "network.yaml").write_text(yaml.safe_dump(network, sort_keys=False))
    host = Host()
    began, idle_s = time.monotonic(), host.idle_s()
    data = gate(seatrial, "--network", file, "--out", out / "runs", *params)
    if may_accept and (advice := data.get("to_accept")) and advice["command"]:
        print(lines := "\n".join(advice["lines"]).replace("WHY", "intended"))
        file.write_text(f"{file.read_text()}{lines}\n")
        data = gate(seatrial, *(out / "runs").iterdir())
    took_s = time.monotonic() - began
    cpu_s = host.cpus * took_s - (host.idle_s() - idle_s)
    trials = f"{len(data['trials'])} trials took {sum(one['took_s'] for one in data['trials']):.0f} s"
    print(f"{label}: {data['answer']} in {took_s:.0f} s; CPU {cpu_s:.0f} s; {trials}", flush=True)
    return yaml.safe_load(file.read_text())


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("network", choices=RELEASES)
    parser.add_argument("--baseline", metavar="SEATRIAL", help="the command of release 0.6.0")
    parser.add_argument("--times", type=int, default=1)
    parser.add_argument("--nodes", type=int)
    parser.add_argument("--skip", action="append", default=[], metavar="SCENARIO")
    parser.add_argument("--out", type=Path, help="a new folder in which to keep the gates")
    args = parser.parse_args()
    network, (old, new) = network_of(args.network), RELEASES[args.network]
    network["nodes"]["count"] = args.nodes or network["nodes"]["count"]
    network |= {"skip": dict.fromkeys(args.skip, "not measured")} if args.skip else {}
    params = ["--param", f"old={old}", "--param", f"new={new}"]
    with tempfile.TemporaryDirectory() as scratch:
        out, own = args.out or Path(scratch), [sys.executable, "-m", "runner.cli.main"]
        waived = network
        for number in range(args.times):
            waived = measure("Seatrial", own, waived, params, out / f"own-{number}", may_accept=not number)
        if args.baseline:
            known = {key: value for key, value in network.items() if key != "skip_if_unsupported"}
            known["waive"] = [
                {k: v for k, v in one.items() if k != "steps"} for one in known.get("waive", [])
            ]
            measure("baseline", [args.baseline], known, params, out / "baseline")


if __name__ == "__main__":
    main()
