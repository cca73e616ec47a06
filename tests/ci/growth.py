"""Says which tests have grown if ``.ci/run`` is too slow: ``python -m tests.ci.growth FOLDER SECONDS``."""

import json
import sys
from collections import Counter
from pathlib import Path
from statistics import median

LIMIT_S = 25 * 60
BASELINE = Path(".ci/durations.json")
LATEST = Path(".pytest_cache/durations.json")
MIN_S = 2


def _load(file: Path) -> Counter[str]:
    return Counter(json.loads(file.read_text()) if file.exists() else {})


def record(folder: Path, tests: Counter[str]) -> None:
    """Add a stage's durations to those of the job, with the variants of each test added up."""
    seconds = _load(folder / LATEST.name)
    for test, own in tests.items():
        seconds[test.partition("[")[0]] += own
    (folder / LATEST.name).write_text(json.dumps(seconds))


def by_file(tests: Counter[str]) -> Counter[str]:
    files: Counter[str] = Counter()
    for test, seconds in tests.items():
        files[test.partition("::")[0]] += seconds
    return files


def grown(before: Counter[str], now: Counter[str]) -> tuple[float, Counter[str]]:
    """Return how much slower the machine is, and the seconds that each file has gained beyond that."""
    factor = median([now[name] / before[name] for name in before & now] or [1.0])
    gains = {name: seconds - factor * before[name] for name, seconds in now.items()}
    return factor, Counter({name: gain for name, gain in gains.items() if gain >= MIN_S})


def report(folder: Path, job_s: float) -> None:
    tests = _load(folder / LATEST.name)
    files = by_file(tests)
    LATEST.parent.mkdir(exist_ok=True)
    LATEST.write_text(
        json.dumps({n: round(s) for n, s in sorted(files.items()) if s >= MIN_S}, indent=0) + "\n"
    )
    if job_s <= LIMIT_S:
        return
    factor, gains = grown(_load(BASELINE), files)
    print(
        f"== over {LIMIT_S // 60} minutes; the median file took {factor:.2f} times as long as in {BASELINE}"
    )
    for name, gain in gains.most_common(20):
        slowest = max((test for test in tests if test.startswith(f"{name}::")), key=tests.__getitem__)
        print(f"{gain:+7.0f} s  {name} (slowest: {slowest.partition('::')[2]}, {tests[slowest]:.0f} s)")
    print(f"Shorten these tests, or mark them 'full'. Then copy {LATEST} to {BASELINE}.")


if __name__ == "__main__":
    report(Path(sys.argv[1]), float(sys.argv[2]))
