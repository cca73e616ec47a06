"""Usage: python -m tests.truth.claims [TRIALS [FIRST_SEED]]. Lists the untrue claims."""

import sys
from collections import Counter
from itertools import chain, count, islice

from tests.truth.claims.trials import trials

wanted, first_seed = (*map(int, sys.argv[1:]), *(200, 0)[len(sys.argv) - 1 :])
tried, untrue = Counter[str](), 0
for trial in islice(chain.from_iterable(map(trials, count(first_seed))), wanted):
    tried[trial.claim.defect] += 1
    if trial.verdict != "violated":
        untrue += 1
        print(trial, flush=True)
print(f"{untrue} of {tried.total()} claims were untrue; tried: {dict(tried)}")
sys.exit(bool(untrue))
