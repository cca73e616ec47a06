"""How many bad releases the standard gate refuses, and how many healthy ones, beside the gate of 0.5.0.

Each gate gets only a network file. A refusal counts only if it shows the defect's symptom. A release can have
several defects, so a gate that stops at another symptom is repeated with --all; the time is that of the first
gate. The repeats after a refusal cannot change it, and are skipped. The whole benchmark takes hours. With the
same --out, it continues where it stopped.

``planted`` is the built-in network with each planted bug only in the new version; ``refuses-newer`` is in the
old one too, where it has its effect. ``real`` has the network, options and workload of each scenario in
scenarios/known-bugs, without its faults and its ``recovery``. Workloads go to all nodes. The healthy
counterparts are the fixed releases. ``misconfigured`` is etcd, CometBFT and Redis, each with and without one
wrong option. catch_rate/cases.yaml defines the symptoms.

The cases are no blind test: their deadlines and workloads were chosen after trial runs, and the symptoms of
refuses-newer, stalls-when-paused, etcd-lease-revoked, etcd-without-fsync and cometbft-in-memory were widened.
"""

import argparse
import json
import os
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from contextlib import suppress
from dataclasses import asdict
from itertools import product
from pathlib import Path
from statistics import median

import yaml

ROOT = Path(__file__).resolve().parents[2]
sys.path.insert(0, str(ROOT))

from tests.bench.catch_rate import scoring  # noqa: E402
from tests.bench.catch_rate.cases import SCENARIOS, SETS, Case, all_cases  # noqa: E402

GATES = {"current": "HEAD", "0.5.0": "7b8be64c"}
PRODUCT = ("runner", "faults", "seatrial", "scenarios")
REPEATS = re.compile(r"^DO NOT LAUNCH.*Ctrl-C skips this$", re.MULTILINE | re.DOTALL)


def checkout(gate: str, out: Path) -> Path:
    """Unpack a gate into a folder that is named after the last commit that changed the product."""
    last_change = ["git", "log", "-1", "--format=%h", "--abbrev=8", GATES[gate], "--", *PRODUCT]
    commit = subprocess.check_output(last_change, cwd=ROOT, text=True).strip()
    (source := out / commit / "source").mkdir(parents=True, exist_ok=True)
    # Both gates must test the same built-in network.
    for part in ([commit, *PRODUCT], ["HEAD", "runner/devnet"]):
        archive = subprocess.check_output(["git", "archive", *part], cwd=ROOT)
        subprocess.run(["tar", "x", "-C", source], input=archive, check=True)
    return source


def run_gate(case: Case, source: Path, folder: Path, *options: str) -> dict | None:
    """Return None if the gate could not start, as when a program is not installed."""
    shutil.rmtree(folder, ignore_errors=True)
    shutil.copytree(SCENARIOS, folder / "scenarios")
    file = folder / "scenarios" / case.folder / "case.yaml"
    file.write_text(yaml.safe_dump(case.network, sort_keys=False))
    command = [sys.executable, "-m", "runner.cli.main", "gate", source / "scenarios/standard/gate.yaml"]
    command += ["--network", file, "--allow-exec", "--jobs", "auto", *options]
    command += [f"--param={name}={value}" for name, value in case.parameters.items()]
    env, began, loads = os.environ | {"PYTHONPATH": str(source)}, time.monotonic(), []
    with (folder / "output.txt").open("w") as output:
        gate = subprocess.Popen(command, cwd=folder, env=env, stdout=output, stderr=output)
    try:
        while gate.returncode is None:
            loads.append(os.getloadavg()[0])
            with suppress(subprocess.TimeoutExpired):
                gate.wait(5)
            if REPEATS.search((folder / "output.txt").read_text()):
                gate.send_signal(signal.SIGINT)
                break
    finally:
        gate.wait()  # after Ctrl-C, it is healing
    seconds = time.monotonic() - began
    for data in list(folder.glob("runs/*/trials/*/data")):  # etcd preallocates 128 MB per member
        shutil.rmtree(data)
    if gate.returncode not in (0, 1, 3):
        return None
    (decision,) = folder.glob("runs/*/gate.json")
    outcome, evidence = scoring.outcome(case, decision.parent)
    return {"outcome": outcome, "evidence": evidence, "seconds": seconds, "load": median(loads)}


def measure(case: Case, source: Path, budget: str | None) -> dict | None:
    folder = source.parent / "-".join(filter(None, [case.name, budget]))
    options = ["--budget", budget] if budget else []
    if (saved := folder / "result.json").exists():
        result = json.loads(saved.read_text())
        if result["case"] == asdict(case):
            return result
    if not (result := run_gate(case, source, folder, *options)):
        return None
    if result["outcome"] == scoring.OTHER_SYMPTOM:
        whole = run_gate(case, source, folder / "all", "--all", *options)
        if whole and whole["outcome"] == scoring.CAUGHT:
            result |= {"outcome": f"{scoring.CAUGHT} (symptom with --all)", "evidence": whole["evidence"]}
    saved.write_text(json.dumps(result | {"case": asdict(case)}))
    return result


def main() -> int:
    cases = all_cases()
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("names", nargs="*", default=SETS, help=f"cases, or sets: {', '.join(SETS)}")
    parser.add_argument("--gate", choices=GATES, help="run only this gate; 'current' is the last commit's")
    parser.add_argument(
        "--budget", metavar="DURATION", help="give each gate this budget; needs --gate current"
    )
    parser.add_argument("--out", type=Path, help="the folder for the gates and their results")
    args = parser.parse_args()
    if unknown := set(args.names) - {*SETS, *(case.name for case in cases)}:
        parser.error(
            f"'{min(unknown)}' is no set and none of these: {', '.join(case.name for case in cases)}"
        )
    chosen = {case.name: case for name in args.names for case in cases if name in (case.set, case.name)}
    out = (args.out or Path(tempfile.mkdtemp(prefix="catch-rate-"))).resolve()
    sources = {gate: checkout(gate, out) for gate in GATES if args.gate in (None, gate)}
    print(f"--out {out}", flush=True)
    results = {}
    for case, (gate, source) in product(chosen.values(), sources.items()):
        if result := measure(case, source, args.budget):
            results[gate, case.name] = result
            text = "{outcome} in {seconds:.0f} s at load {load:.1f}  {evidence:.160}".format(**result)
        else:
            text = f"not run: see {source.parent / case.name / 'output.txt'}"
        print(f"{case.name}, {gate}: {text}", flush=True)
    for name, is_bad, gate in product(SETS, (True, False), sources):
        keys = [(gate, case.name) for case in cases if (case.set, bool(case.symptom)) == (name, is_bad)]
        figures = scoring.figures([results[key] for key in keys if key in results], len(keys))
        print(f"{name}, {'bad' if is_bad else 'healthy'}, {gate}: {figures}")
    return int(len(results) < len(chosen) * len(sources))


if __name__ == "__main__":
    sys.exit(main())
