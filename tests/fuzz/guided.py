"""Coverage-guided fuzzing, seeded with the shipped files: ``python -m tests.fuzz.guided TARGET COUNT
[SEED]``.

Needs ``atheris``, a development extra on supported platforms. Exits with 77 and the input if an invariant
fails, or with 2 if ``atheris`` is missing.
"""

from __future__ import annotations

import random
import sys
from pathlib import Path
from tempfile import TemporaryDirectory


def main(target: str, count: int, seed: int) -> int:
    """Fuzz one target with the given number of inputs."""
    try:
        import atheris
    except ImportError:
        print("atheris is not installed here")
        return 2
    with atheris.instrument_imports(include=["runner", "faults", "yaml"]):
        from tests.fuzz import documents, targets
    make = {
        "scenario": documents.scenario,
        "reading": documents.body,
        "answer": documents.http,
        "journal": documents.journal,
    }
    tried = 0

    def one(data: bytes) -> None:
        nonlocal tried
        tried += 1
        targets.TARGETS[target](data)
        if tried == count:
            print(f"{target}: {tried} tried, guided by coverage; none broke a promise", flush=True)

    with TemporaryDirectory(prefix="seatrial-fuzz-") as corpus:
        starts = [p.read_bytes() for p in documents.SAMPLES] if target == "scenario" else []
        starts += [make[target](random.Random(f"{seed}/{i}"))[:4096] for i in range(40)]
        for i, start in enumerate(starts):
            (Path(corpus) / f"{i:03}").write_bytes(start)
        arguments = [f"-runs={count}", f"-seed={seed}", "-max_len=4096", "-timeout=20", "-rss_limit_mb=3000"]
        atheris.Setup([sys.argv[0], *arguments, f"-artifact_prefix={corpus}/", corpus], one)
        atheris.Fuzz()
    return 0


if __name__ == "__main__":
    if len(sys.argv) < 3:
        sys.exit(__doc__)
    sys.exit(main(sys.argv[1], int(sys.argv[2]), int(sys.argv[3]) if len(sys.argv) > 3 else 1))
