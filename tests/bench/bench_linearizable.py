"""Time to check register histories of 100,000 operations and of ten times that, beside Porcupine.

Usage: ``bench_linearizable.py [OPERATIONS]``. Neither time includes reading the history.
"""

import random
import sys
import time
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[2]))

from runner.judge.judge import gc_disabled
from runner.workload.linearizability import anomalies
from runner.workload.operations import Operation
from tests.builders.register_histories import correct_history, porcupine

ROUNDS = 3
SHAPES = {
    "little overlap": {"overlap": 1, "unknown": 0.0},
    "ten operations in flight": {"overlap": 10, "unknown": 0.0},
    "the same, a few writes time out": {"overlap": 10, "unknown": 0.0002},
}


@gc_disabled()
def seconds(history: list[Operation]) -> float:
    began = time.perf_counter()
    assert not anomalies(history)
    return time.perf_counter() - began


def main(size: int) -> None:
    for name, shape in SHAPES.items():
        small = correct_history(random.Random(1), size, keys=3, **shape)
        own = min(seconds(small) for _ in range(ROUNDS))
        result, reference = min(porcupine([small] * (1 if shape["unknown"] else ROUNDS)))
        large = seconds(correct_history(random.Random(1), 10 * size, keys=3, **shape))
        print(
            f"{name}: {size} operations in {own:.3f} s, Porcupine {reference:.3f} s ({result}); "
            f"{10 * size} in {large:.2f} s ({large / own:.1f} times)",
            flush=True,
        )


if __name__ == "__main__":
    main(int(sys.argv[1]) if sys.argv[1:] else 100_000)
