"""Apply the CI policy to the pytest run that just ended: ``python -m tests.ci EXIT_CODE``.

Live tests share few cores, so one that fails is retried once, alone. Any other failure is final.
"""

import json
import os
import subprocess
import sys
from collections import Counter
from pathlib import Path

from tests.ci import growth, skips
from tests.ci.plugin import VARIABLE

MAX_RETRIES = 20
"""More failures than this are not caused by a busy machine."""


def review(path: Path, code: int, *, retry: bool = True) -> list[str]:
    """Consume the record of a run that exited with ``code``, and return the problems that fail CI."""
    if not path.exists():
        return [f"pytest did not start or did not finish (exit code {code})"]
    record = json.loads(path.read_text())
    path.unlink()
    failed = record["failed"]
    problems = [
        f"{test} was skipped ({reason}): fix the set-up, or list the skip in tests/ci/skips.py"
        for test, reason in record["skipped"].items()
        if not skips.allowed(test, reason)
    ]
    if code != (1 if failed else 0) or record["unfinished"]:
        problems.append(f"pytest exited with code {code}; {record['unfinished']} tests did not run")
    if not retry:
        return problems + [f"{test} failed twice" for test in failed]
    _print_durations(seconds := Counter(record["seconds"]))
    growth.record(path.parent, seconds)
    problems += [f"{test} failed and is not retried: {why}" for test, why in failed.items() if why]
    live = [test for test, why in failed.items() if not why]
    if len(live) > MAX_RETRIES:
        problems.append(f"{len(live)} live tests failed; at most {MAX_RETRIES} are retried")
    elif live:
        print("== retrying live tests once, alone", *live, sep="\n", flush=True)
        with path.with_name("retried").open("a") as listing:  # printed at the end of the job
            print(*live, sep="\n", file=listing)
        again = subprocess.run([sys.executable, "-m", "pytest", "-q", "-n0", *live], check=False)
        problems += review(path, again.returncode, retry=False)
    return problems


def _print_durations(tests: Counter[str]) -> None:
    for title, durations in (("files", growth.by_file(tests)), ("tests", tests)):
        print(f"== slowest {title}, of {tests.total():.0f} s over all workers")
        for name, seconds in durations.most_common(20):
            print(f"{seconds:7.1f} s  {name[:150]}")


if __name__ == "__main__":
    if VARIABLE not in os.environ or len(sys.argv) != 2 or not sys.argv[1].isdecimal():
        sys.exit(f"usage: export {VARIABLE}=FILE; pytest ...; python -m tests.ci $?")
    found = review(Path(os.environ[VARIABLE]), int(sys.argv[1]))
    for problem in found:
        print(f"CI FAILURE: {problem}")
    sys.exit(1 if found else 0)
