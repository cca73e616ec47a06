"""Add a run's journal as a regression test: ``python -m tests.recorded NAME RUN``."""

import sys
from pathlib import Path

from tests.recorded import store

if len(sys.argv) != 3 or not all(Path(sys.argv[2], name).is_file() for name in store.FILES):
    sys.exit(f"usage: python -m tests.recorded NAME RUN (a folder with {' and '.join(store.FILES)})")
run = Path(sys.argv[2]).resolve()
files = store.portable(run, run)
outcome = store.outcome(store.judged(files))
store.save(f"recorded/runs::{sys.argv[1]}", [(files, outcome)])
print(f"Today's judge gives {outcome}. If that is wrong, correct it in {store.OUTCOMES}.")
