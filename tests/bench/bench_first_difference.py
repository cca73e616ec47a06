"""The time until the standard gate prints a regression, beside the time until its first trial ends.

Five etcd members are upgraded to the same program with worse options. The gate has its default settings, and
is interrupted at its first difference. Target: a median of four minutes.
"""

import argparse
import re
import signal
import subprocess
import sys
import tempfile
import time
from pathlib import Path
from statistics import median

import yaml

NETWORK = Path(__file__).resolve().parents[2] / "scenarios/etcd/release-network.yaml"
REGRESSIONS = {
    "heartbeats": ["--heartbeat-interval", "10"],
    "log": ["--log-level", "debug", "--logger", "zap"],
    "commits": ["--backend-batch-limit", "1", "--backend-batch-interval", "5ms"],
}
_TRIAL, _FAILURE = re.compile(r"^ *\d+  \S+ \d+: "), re.compile(r"^ *FAIL +(.*)")


def first_failure(folder: Path, options: list[str], program: str) -> tuple[float, float, str]:
    """Return the seconds until the first trial ended and until a failure was printed, and that failure."""
    network = yaml.safe_load(NETWORK.read_text())
    network["nodes"]["versions"]["new"]["run"] += options
    network["nodes"]["versions"]["new"]["config_only"] = True
    (folder / "network.yaml").write_text(yaml.safe_dump(network, sort_keys=False))
    command = [Path(sys.executable).with_name("seatrial"), "gate", "--network", "network.yaml"]
    command += ["--param", f"old={program}", "--param", f"new={program}"]
    began, trials = time.monotonic(), []
    with subprocess.Popen(
        command, cwd=folder, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True
    ) as gate:
        for line in gate.stdout:
            if _TRIAL.match(line):
                trials.append(time.monotonic() - began)
            elif failure := _FAILURE.match(line):
                took_s = time.monotonic() - began
                gate.send_signal(signal.SIGINT)
                gate.communicate()
                return trials[0], took_s, failure[1]
    raise SystemExit(f"the gate printed no failure for {' '.join(options)}")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("regressions", nargs="*", metavar="|".join(REGRESSIONS), default=list(REGRESSIONS))
    parser.add_argument("--program", default="etcd")
    args = parser.parse_args()
    times = []
    for name in args.regressions:
        with tempfile.TemporaryDirectory() as folder:
            trial_s, took_s, failure = first_failure(Path(folder), REGRESSIONS[name], args.program)
        print(f"{name}: {took_s:.0f} s; first trial {trial_s:.0f} s; {failure}", flush=True)
        times.append(took_s)
    print(f"median {median(times):.0f} s")


if __name__ == "__main__":
    main()
