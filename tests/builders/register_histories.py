"""Random histories of registers, and Porcupine's results for them."""

import random
import subprocess
from collections.abc import Iterable, Sequence

from runner.reports.jepsen_history import jepsen_history
from runner.workload.operations import Operation
from tests.networks import program_installer


def correct_history(
    rng: random.Random, size: int, *, keys: int = 1, overlap: int = 3, unknown: float = 0.1
) -> list[Operation]:
    """Execute operations in order, and give each an interval that extends up to ``overlap`` steps each way.

    A fraction of the writes has an unknown outcome; half of those take effect, possibly after their time-out.
    """
    written: dict[str, list[str]] = {f"k{index}": [] for index in range(keys)}
    history = []
    for step in range(size):
        key = f"k{rng.randrange(keys)}"
        values, kind = written[key], rng.choice(["read", "read", "write", "cas"])
        start, end = step - rng.randint(0, overlap), step + rng.randint(0, overlap)
        if kind == "read":
            history.append(Operation(start, end, kind, key, values[-1] if values else None))
            continue
        expected = rng.choice([*values[-2:], values[-1]]) if kind == "cas" and values else None
        applies = expected is None or expected == values[-1]
        outcome = "ok" if applies else "conflict"
        if rng.random() < unknown:
            outcome, end, applies = "unknown", start, applies and rng.random() < 0.5
        history.append(
            Operation(start, end, "cas" if expected else "write", key, f"v{step}", expected, outcome)
        )
        if applies:
            values.append(f"v{step}")
    return history


def damaged(rng: random.Random, history: list[Operation]) -> list[Operation]:
    """Change one operation's result, expected value or time. The history may still be linearizable."""
    index = rng.randrange(len(history))
    one = history[index]
    nearby = [other.value for other in history[max(0, index - 6) : index + 4] if other.kind != "read"]
    how = rng.choice(["value", "value", "outcome", "time"])
    if how == "time":
        shift = rng.randint(-6, 6)
        one = one._replace(start=one.start + shift, end=one.end + shift)
    elif one.kind == "read":
        one = one._replace(value=rng.choice([None, *nearby]))
    elif how == "value" and one.kind == "cas":
        one = one._replace(expected=rng.choice(nearby))
    else:
        one = one._replace(outcome=rng.choice(["ok", "ok", "unknown", "unsent"]))
    return [*history[:index], one, *history[index + 1 :]]


def random_history(seed: int) -> list[Operation]:
    """Return a short history; about half of them are not linearizable."""
    rng = random.Random(seed)
    shape = {
        "keys": rng.choice([1, 1, 2]),
        "overlap": rng.randint(0, 4),
        "unknown": rng.choice([0, 0.1, 0.3]),
    }
    history = correct_history(rng, rng.randint(2, 40), **shape)
    for _ in range(rng.randint(0, 3)):
        history = damaged(rng, history)
    return history


def with_definite_writes(history: Sequence[Operation]) -> list[Operation]:
    """Resolve the indefinite writes, in whose number Porcupine's search is exponential.

    Each value is written once. A write whose value was observed took effect before its first observer ended,
    and any other indefinite write may never have happened.
    """
    indefinite = {(op.key, op.value): op for op in history if op.outcome == "unknown" and op.kind != "read"}
    observed_by = {}
    for observer in sorted((op for op in history if op.outcome == "ok"), key=lambda op: op.end):
        source = observer.key, observer.value if observer.kind == "read" else observer.expected
        while source in indefinite and source not in observed_by:
            observed_by[source] = observer.end
            source = observer.key, indefinite[source].expected
    resolved = [
        indefinite[source]._replace(outcome="ok", end=max(end, indefinite[source].start))
        for source, end in observed_by.items()
    ]
    return [*(op for op in history if op.outcome != "unknown"), *resolved]


def porcupine(histories: Iterable[Sequence[Operation]]) -> list[tuple[str, float]]:
    """Return ``Ok``, ``Illegal`` or ``Unknown`` for each history, and the seconds that the check took."""
    text = "".join("".join(jepsen_history(history)) + "\n" for history in histories)
    program = str(program_installer.find("porcupine"))
    output = subprocess.run([program], input=text, stdout=subprocess.PIPE, text=True, check=True).stdout
    return [(result, float(seconds)) for result, seconds in map(str.split, output.splitlines())]
