"""Add a run's journal as a regression test: ``python -m tests.recorded NAME RUN``."""

import re
import sys
from pathlib import Path

from tests.recorded import store

if len(sys.argv) != 3 or not re.fullmatch(r"\w[\w-]{0,99}", sys.argv[1]):
    sys.exit("usage: python -m tests.recorded NAME RUN, where NAME has letters, digits and hyphens")
key, run = f"recorded/runs::{sys.argv[1]}", Path(sys.argv[2]).resolve()
if key in store.outcomes():
    sys.exit(f"'{sys.argv[1]}' is already recorded: choose another name, or remove it from {store.OUTCOMES}")
try:
    files = store.portable(run, run)
    outcome = store.outcome(store.judged(files))
except (OSError, ValueError) as error:
    sys.exit(f"{run} cannot be judged from its journal and scenario: {error}")
store.save(key, [(files, outcome)])
print(f"Today's judge gives {outcome}. If that is wrong, correct it in {store.OUTCOMES}.")
