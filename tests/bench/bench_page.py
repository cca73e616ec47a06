"""Benchmark of a long run's HTML report: rendering time against judging time, size, and browser load time.

The run lasts five minutes and has 1000 nodes (see ``--nodes``). Each logs a line per sample, and all violate
an expectation.

The run has a stored verdict, as real runs do, so the time of the report includes no judging.

Needs no root. Targets: at most twice the time of judging, under 10 MB, and loaded in 2 s.
"""

from __future__ import annotations

import argparse
import random
import shutil
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from bench_journal import EVERY_S, ROOT, SAMPLES, cost, write_run

from runner.records.log_times import Growth, write_log_times


def add_logs_and_violation(run: Path, nodes: int) -> None:
    """Give each node a log with incompressible hashes, and add an expectation that fails."""
    with (run / "scenario.yaml").open("a") as scenario:
        scenario.write("- {always: height < 400, name: bounded}\n")
    (run / "logs").mkdir()
    rng, times = random.Random(1), {f"n{i}": list[Growth]() for i in range(1, nodes + 1)}
    for node, growth in times.items():
        with (run / "logs" / f"{node}.log").open("wb") as log:
            for height in range(SAMPLES):
                log.write(f"INFO imported height={height} hash={rng.randbytes(32).hex()}\n".encode())
                if height % 4 == 3:
                    growth.append(Growth(log.tell(), (height - 4) * EVERY_S, height * EVERY_S))
    write_log_times(run / "logs", times)


@contextmanager
def chromium() -> Iterator[Any]:
    """Yield a headless browser."""
    from selenium import webdriver

    options = webdriver.ChromeOptions()
    options.binary_location = str(shutil.which("chromium"))
    for option in ("--headless=new", "--no-sandbox", "--disable-dev-shm-usage", "--window-size=1400,900"):
        options.add_argument(option)
    with webdriver.Chrome(options, webdriver.ChromeService(shutil.which("chromedriver"))) as browser:
        yield browser


def shown_s(browser: Any, page: Path) -> float:
    """Seconds from asking a browser for the page until all is drawn."""
    from selenium.webdriver.support.wait import WebDriverWait

    browser.get("about:blank")
    start = time.perf_counter()
    browser.get(page.as_uri())
    WebDriverWait(browser, 60, poll_frequency=0.02).until(
        lambda b: b.find_elements("css selector", "body[data-ready]")
    )
    return time.perf_counter() - start


def main() -> None:
    """Print size and times."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--nodes", type=int, default=1000)
    options = parser.parse_args()
    with tempfile.TemporaryDirectory() as temporary:
        run = Path(temporary) / "run"
        write_run(run, options.nodes)
        judged, _ = cost("-m", "runner.cli.main", "judge", str(run), "--json")
        add_logs_and_violation(run, options.nodes)
        with (Path(temporary) / "verdict.json").open("w") as verdict:
            judge = [sys.executable, "-m", "runner.cli.main", "judge", str(run), "--json"]
            if subprocess.call(judge, stdout=verdict, cwd=ROOT) != 1:
                raise SystemExit("the run is not violated")
        shutil.move(verdict.name, run)
        cpu_s, peak = cost("-m", "runner.cli.main", "report", str(run))
        page = run / "report.html"
        print(f"{options.nodes} nodes: {page.stat().st_size / 1e6:.2f} MB")
        print(f"  made in   {cpu_s:5.1f} s of CPU time, {peak:.0f} MB; judged in {judged:.1f} s")
        print(f"  ratio     {cpu_s / judged:5.1f}")
        if shutil.which("chromedriver"):
            with chromium() as browser:
                print(f"  shown in  {shown_s(browser, page):5.1f} s")


if __name__ == "__main__":
    main()
