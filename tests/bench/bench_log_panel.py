"""Benchmark of a report with 10,000 log lines in Chromium: the time to open it, and to filter its lines.

Five nodes log lines of about 300 characters. A filter's time lasts until the next frame is painted, and each
filter is the first on a freshly opened page. The baseline is the same report without logs.

Needs no root. Targets: open in 1 s, and filter in 100 ms.
"""

from __future__ import annotations

import argparse
import json
import random
import subprocess
import sys
import tempfile
from pathlib import Path
from statistics import median

from bench_journal import EVERY_S, ROOT, SAMPLES, write_run
from bench_page import chromium, shown_s

from runner.records.log_times import Growth, write_log_times

NODES, LINES = 5, 10_000
FILTERS = {
    "a letter": ("log-text", "e"),
    "a phrase": ("log-text", "slow request"),
    "a pasted quote": ("log-text", "n2: warn slow request block=7 … (×200)"),
    "no match": ("log-text", "n2: nothing like this (×2)"),
    "a node": ("log-node", "=n3"),
    "a level": ("log-level", "1"),
}
FILTER = """
const [id, value, done] = arguments, start = performance.now(), control = document.getElementById(id);
control.value = value;
control.dispatchEvent(new Event("input", { bubbles: true }));
const finish = () => done([performance.now() - start, document.getElementById("log-count").textContent]);
requestAnimationFrame(() => setTimeout(finish));
"""


def write_logs(folder: Path) -> None:
    """Write JSON lines with incompressible hashes, of which every tenth is a warning."""
    folder.mkdir()
    rng, times = random.Random(1), {f"n{i}": list[Growth]() for i in range(1, NODES + 1)}
    for node, growth in times.items():
        with (folder / f"{node}.log").open("w") as log:
            for number in range(LINES // NODES):
                level, message = ("info", "committed state") if number % 10 else ("warn", "slow request")
                hashes = {key: rng.randbytes(32).hex() for key in ("hash", "parent", "root", "state")}
                print(json.dumps({"level": level, "msg": message, "block": number, **hashes}), file=log)
                t = number * SAMPLES * EVERY_S * NODES / LINES
                growth.append(Growth(log.tell(), t, t))
    write_log_times(folder, times)


def main() -> None:
    """Print the median times."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rounds", type=int, default=5)
    rounds = range(parser.parse_args().rounds)
    with tempfile.TemporaryDirectory() as temporary, chromium() as browser:
        run = Path(temporary) / "run"
        write_run(run, NODES)
        report = [sys.executable, "-m", "runner.cli.main", "report", str(run)]
        for label in ("without logs", "with logs"):
            if label == "with logs":
                write_logs(run / "logs")
            subprocess.run(report, cwd=ROOT, check=True, stdout=subprocess.DEVNULL)
            print(f"open {label:<16}{median(shown_s(browser, run / 'report.html') for _ in rounds):6.2f} s")
        for label, arguments in FILTERS.items():
            times_ms = []
            for _ in rounds:
                shown_s(browser, run / "report.html")
                browser.execute_async_script("requestAnimationFrame(() => setTimeout(arguments[0], 200))")
                took_ms, count = browser.execute_async_script(FILTER, *arguments)
                times_ms.append(took_ms)
            print(f"filter {label:<14}{median(times_ms):6.0f} ms, {count} lines")


if __name__ == "__main__":
    main()
