"""Speed of the search for crashes in a log, beside 0.6.0's two expressions and a substring test.

Seatrial's figure covers the whole path from the file to the journal's events. The baselines only read the
file in the same chunks, decode them and search them. All figures are MB per second of CPU time, best of 3.
"""

import argparse
import json
import re
import tempfile
import time
from collections.abc import Callable
from contextlib import closing
from functools import partial
from pathlib import Path
from random import Random

from tests.builders.followed_logs import FollowedLog

BASELINE = [
    re.compile(expression, re.M)
    for expression in (
        r"""panicked at |' panicked|^[\dA-Z:.,/+ \t\[\]-]{0,60}panic: |level"?[:=] ?"?(?:panic|PANIC)""",
        r"(?i)\b(?:recover(?:ed|ing)|caught)\b.{0,40}panic|panic.{0,80}\b(?:recovered|caught)\b",
    )
]
GO = [
    "INFO [01-05|{clock}] Imported new potential chain segment     number={n} hash={hash} elapsed=3.1ms",
    "DEBUG[01-05|{clock}] Adding p2p peer                          peercount=7 id={id} conn=inbound",
    'WARN [01-05|{clock}] Synchronisation failed, dropping peer    peer={id} err="timeout"',
]
LOGS = {
    "Go text": GO,
    "Go text, coloured": [f"\x1b[32m{line[:5]}\x1b[0m{line[5:]}".replace("=", "\x1b[0m=") for line in GO],
    "Go JSON": [
        '{{"level":"info","ts":"{stamp}","caller":"mvcc/hash.go:137","msg":"storing hash","revision":{n}}}',
        '{{"level":"warn","ts":"{stamp}","caller":"rafthttp/probing_status.go:68","msg":"prober detected '
        'unhealthy status","remote-peer-id":"{id}","error":"dial tcp 10.0.0.2:2380: connection refused"}}',
    ],
    "Java": [
        "{stamp} [vert.x-eventloop-thread-3] INFO  o.h.b.e.sync.BlockImporter - Imported #{n} (0x{hash})",
        "{stamp} [nioEventLoopGroup-3-1] DEBUG o.h.b.e.p2p.RlpxAgent - Connected to peer 0x{id}",
    ],
    "Rust": [
        "{stamp}  INFO reth_node_events::node: Block added to canonical chain number={n} hash=0x{hash}",
        "{stamp} DEBUG connection{{peer={id}}}: libp2p_gossipsub::behaviour: Forwarding message to the mesh",
    ],
    "errors and threads": [
        "{stamp} [pool-2-thread-{n}] ERROR o.a.z.Learner - Unexpected exception causing error in thread"
        "\njava.io.IOException: Connection reset\n\tat java.base/java.lang.Thread.run(Thread.java:840)",
        "{stamp} WARN worker thread {n}: caught exception, error count {n}, the thread continues",
        "{stamp} WARN handled an exception in thread pool-{n} and will retry",
        "Exception occurred during processing of request from ('10.0.0.2', {n})",
    ],
    "alarming words": [
        "{stamp} ERROR dial failed peer={id} fatal=false critical=false",
        "{stamp} WARN thread {n}: unhandled message from thread {n}, exception count {n}",
        "{stamp} INFO worker {n} has the exception in thread-local storage, panic_count=0",
    ],
    "Go text in Docker": [
        "{" + json.dumps({"log": line + "\n", "stream": "stderr", "time": "{stamp}"}, separators=",:") + "}"
        for line in GO
    ],
    "Go text in a pod": ["{stamp} stderr F " + line for line in GO],
}
LAST_LINE = "thread 'sync' panicked at src/sync.rs:7:1:\n"


def generate(templates: list[str], size: int) -> str:
    """Return about ``size`` bytes of lines with varying times, numbers and hashes."""
    rng, lines, total = Random(1), [], 0
    while total < size:
        clock = f"11:{rng.randrange(60):02}:{rng.randrange(60):02}.{rng.randrange(1000):03}"
        fields = {"n": rng.randrange(10**6), "hash": rng.randbytes(32).hex(), "id": rng.randbytes(8).hex()}
        lines.append(rng.choice(templates).format(clock=clock, stamp=f"2027-01-05T{clock}Z", **fields) + "\n")
        total += len(lines[-1])
    return "".join(lines)


def seatrial(path: Path) -> None:
    with closing(FollowedLog(path)) as log:
        log.read(1.0)
    assert [one["text"] for one in log.events if one["event"] != "log_read"] == [LAST_LINE.strip()]


def chunks(search: Callable[[str], object], path: Path) -> None:
    with path.open("rb") as file:
        while chunk := file.read(1 << 16):
            search(chunk.decode())


def speed(work: Callable[[Path], None], path: Path) -> float:
    seconds = []
    for _ in range(3):
        began = time.process_time()
        work(path)
        seconds.append(time.process_time() - began)
    return path.stat().st_size / 1e6 / min(seconds)


def main() -> None:
    """Print the three speeds for each kind and size of log."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--mb", type=int, nargs="+", default=[2, 20])
    sizes = parser.parse_args().mb
    expressions = partial(chunks, lambda text: [one.search(text) for one in BASELINE])
    substring = partial(chunks, lambda text: "panic:" in text)
    with tempfile.TemporaryDirectory() as folder:
        path = Path(folder, "n1.log")
        for name, templates in LOGS.items():
            for mb in sizes:
                path.write_text(generate(templates, mb * 10**6) + LAST_LINE)
                ours, old, plain = (speed(work, path) for work in (seatrial, expressions, substring))
                print(
                    f"{name}, {mb} MB: {ours:.0f} MB/s, {ours / old:.1f} times 0.6.0's expressions "
                    f"({old:.0f} MB/s); substring test {plain:.0f} MB/s"
                )


if __name__ == "__main__":
    main()
