"""Benchmark of the time from a changed fact until a fault that is aimed by it is in effect.

Four mock nodes take turns as the leader, and log when each turn begins. An adversary in Python, and one in
YAML, isolate each new leader. The reaction ends when the journal has the partition as applied.

Needs root. Target: one polling interval and 20 ms, for the last faults as for the first. The baseline is
release 0.6.0, which polls the journal; without --baseline, it is the polling interval.
"""

from __future__ import annotations

import argparse
import json
import statistics
import subprocess
import sys
import tempfile
from datetime import datetime
from pathlib import Path

MARGIN_S = 0.02
NODE = """
import http.server, json, sys, threading, time
TURN_S = 0.7129  # no multiple of a polling interval
own, state = int(sys.argv[1][1:]) - 1, {"leader": False, "term": 0}

def take_turns():
    global state
    while True:
        term = int(time.time() / TURN_S) + 1
        time.sleep(max(0, term * TURN_S - time.time()))
        if term % 4 == own:
            state = {"leader": True, "term": term}
            with open(sys.argv[2], "a") as stamps:
                print(sys.argv[1], time.time(), file=stamps)
            time.sleep(0.35)
            state = {"leader": False, "term": term}

class Status(http.server.BaseHTTPRequestHandler):
    protocol_version, wbufsize = "HTTP/1.1", -1
    def log_message(self, *_): pass
    def do_GET(self):
        body = json.dumps(state).encode()
        self.send_response(200)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

threading.Thread(target=take_turns, daemon=True).start()
http.server.ThreadingHTTPServer(("", 8000), Status).serve_forever()
"""
ADVERSARY = """
import sys, time, seatrial
from runner.api.stored_run import read_facts

def leaders(net):
    if hasattr(net, "samples"):
        for sample in net.samples():
            yield from ((one["term"], node) for node, one in sample.facts.items() if one.get("leader"))
    while True:  # 0.6.0
        rows = [*read_facts(net.run.folder, ["leader", "term"], []).rows()][-4:]
        yield from ((term, node) for _, node, _, is_leader, term in rows if is_leader)
        time.sleep(0.02)

with seatrial.network("scenario.yaml") as net:
    options = {"wait": False} if hasattr(net, "samples") else {}
    last, fault, left = None, None, int(sys.argv[1])
    for term, node in leaders(net):
        if last and term > last:
            fault, earlier = net.inject(isolate=node, **options), fault
            if earlier:
                earlier.heal()
            if not (left := left - 1):
                break
        last = term
    time.sleep(0.4)
    fault.heal()
"""
TIMELINE = "import seatrial; seatrial.run('scenario.yaml', brief=True)"


def timeline(faults: int, *, is_baseline: bool) -> list[dict]:
    """Return steps whose first fault may come in the middle of a turn, and each other one at its start."""
    step = {"for": "450ms", "isolate": {"where": "leader"}}
    if not is_baseline:
        return [{**step, "repeat": {"times": faults + 1, "redraw": True}}]
    step |= {"when": {"is": "leader", "share": "exactly 1"}, "within": "10s"}
    return [{**step, "name": f"s{n}", "at": f"end of s{n - 1}" if n else "1s"} for n in range(faults + 1)]


def reactions(python: str, program: str, steps: list[dict], faults: int, every_s: float) -> list[float]:
    """Run an adversary; return the seconds from the start of each target's latest turn to its isolation."""
    with tempfile.TemporaryDirectory() as name:
        folder = Path(name)
        stamps = folder / "stamps"
        (folder / "node.py").write_text(NODE)
        observe = {"http": "/", "ports": {"api": 8000}, "facts": {"leader": "leader", "term": "term"}}
        run = ["python3", "-S", str(folder / "node.py"), "$name", str(stamps)]
        network = {
            "driver": "local",
            "observe": {**observe, "every": f"{every_s}s"},
            "nodes": {"count": 4, "run": run, "ready": {"port": 8000}},
        }
        scenario = {"seatrial": 2, "network": network, "timeline": steps}
        (folder / "scenario.yaml").write_text(json.dumps(scenario))
        subprocess.run([python, "-c", program, str(faults)], cwd=folder, check=False)
        (journal,) = folder.glob("runs/*/journal.jsonl")
        events = [json.loads(line) for line in journal.read_text().splitlines()]
        turns = [(node, float(t)) for node, t in map(str.split, stamps.read_text().splitlines())]
    origin = datetime.fromisoformat(events[0]["wall"]).timestamp() - events[0]["t"]
    targets = {round(event["start"], 4): event["targets"] for event in events if event["event"] == "step"}
    effects = [
        (hit[0], origin + event["done"])
        for event in events
        if event["event"] == "model" and (hit := targets.get(round(event["asked"], 4)))
    ]
    return [at - max(t for one, t in turns if one == node and t < at) for node, at in effects][-faults:]


def report(label: str, times_s: list[float], every_s: float) -> None:
    """Print the distribution, and whether it changes in the course of the run."""
    first, median, last = (statistics.median(part) * 1e3 for part in (times_s[:20], times_s, times_s[-20:]))
    in_time = sum(t <= every_s + MARGIN_S for t in times_s)
    print(
        f"{label:<17} median {median:4.0f} ms (first 20: {first:.0f}, last 20: {last:.0f}), best"
        f" {min(times_s) * 1e3:.0f}, worst {max(times_s) * 1e3:.0f}; {in_time} of {len(times_s)} in time"
    )


def main() -> None:
    """Measure both interfaces of each release."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--baseline", metavar="PYTHON", help="an interpreter that has release 0.6.0")
    parser.add_argument("--faults", type=int, default=40)
    parser.add_argument("--every", type=float, default=0.05, help="the polling interval in seconds")
    parser.add_argument("--only", choices=["Python", "YAML"])
    args = parser.parse_args()
    print(f"polling every {args.every * 1e3:.0f} ms; in time is {(args.every + MARGIN_S) * 1e3:.0f} ms")
    pythons = {"": sys.executable} | ({", baseline": args.baseline} if args.baseline else {})
    for suffix, python in pythons.items():
        steps = timeline(args.faults, is_baseline=bool(suffix))
        for interface, program, own_steps in (("Python", ADVERSARY, []), ("YAML", TIMELINE, steps)):
            if args.only in (None, interface):
                times_s = reactions(python, program, own_steps, args.faults, args.every)
                report(interface + suffix, times_s, args.every)


if __name__ == "__main__":
    main()
