"""Mutation of valid scenario files, node responses, journals and agent requests into fuzz inputs.

All randomness comes from one ``random.Random``, so a seed and an index reproduce an input.
"""

from __future__ import annotations

import copy
import json
import random
from collections.abc import Callable
from pathlib import Path
from typing import Any

import yaml

ROOT = Path(__file__).resolve().parents[2]
SAMPLES = sorted(
    [
        *(path for path in (ROOT / "scenarios").rglob("*.yaml") if "seatrial: " in path.read_text()),
        *(ROOT / "tests" / "runner" / "scenario" / "samples").rglob("*.yaml"),
    ]
)
KEYS = (
    "seatrial name about seed parameters sweep network workload define timeline expect abort limits "
    "driver nodes links observe units quorum setup group names count stake zones use run env files lists "
    "ports ready restarts version versions waits find bugs options at when for until within roll onset "
    "heal flap repeat partition isolate eclipse cut link kill pause clock starve dns churn upgrade "
    "restart start reset activity of pick by zone host label where but from to between peers delay jitter "
    "loss rate duplicate reorder corrupt offset drift freeze strobe every cpu memory disk fail leave join "
    "wipe signal before during after always that hold missing is not share graph probe tolerance provider type "
    "module func arguments path url timeout pauses ref chaostoolkit configuration secrets controls rollbacks"
).split()
WORDS = (
    "10s", "0s", "-1s", "1e9h", "99999999999999999999h", "2 layers", "nodes", "rest", "$x", "$", "$$", "${x}", "minority",
    "f+1", "0%", "100%", "101%", "-5%", "1e308%", "+30s", "-2s..+2s", "+2s..-2s", "height >= 100", "height >=", "../../etc",
    "/dev/zero", "python", "process", "http", "regex", "/etc/passwd", "~root", "; rm -rf /", "$(id)", "`id`", "<script>alert(1)</script>", "[bold]x[/bold]",
    "\x1b[2J", "a\u202eb", "\u0000", "\ud7ff", "😀" * 50, "v" * 5000, "NaN", ".inf", "yes", "no", "null", "~", "0x10", "1_000",
    "2024-01-01", "!!python/object:os.system", "&a", "*a", "<<", "%TAG", "---", "...", "nodes faults", "split.a", "end of x",
    "next epoch", "(a+)+$", "[", "{", "a: b: c", "#", " # x", "'", '"', "\t", "10 blocks", "1m30s", "12:30",
)  # fmt: skip
VALUES: tuple[Any, ...] = (
    None, True, False, 0, -1, 1, 2**31, 2**63, 2**64, -(2**70), 10**40, 1.5, -0.0, 1e308, float("inf"), float("nan"), [], {},
    [[]], [{}], {"": ""}, {"of": []}, [None] * 50, {"a": {"b": {"c": {}}}},
)  # fmt: skip


def scenario(rng: random.Random) -> bytes:
    """A scenario file: a good one with some damage, or nearly nothing that makes sense."""
    kind = rng.random()
    if kind < 0.6:
        document = yaml.safe_load(rng.choice(SAMPLES).read_text())
        for _ in range(rng.randint(0, 4)):  # some stay good
            document = _damaged(document, rng)
        return _text(document, rng)
    if kind < 0.9:
        return _scarred(rng.choice(SAMPLES).read_bytes(), rng)
    if kind < 0.97:
        return _text(_anything(rng, 5), rng)
    return rng.choice(BOMBS)(rng)


def _damaged(value: Any, rng: random.Random) -> Any:
    """Return the document with one value changed."""
    value = copy.deepcopy(value)
    slots: list[tuple[Any, Any]] = []

    def walk(node: Any) -> None:
        items = node.items() if isinstance(node, dict) else enumerate(node) if isinstance(node, list) else ()
        for key, child in items:
            slots.append((node, key))
            walk(child)

    walk(value)
    if not slots:
        return _anything(rng, 3)
    node, key = rng.choice(slots)
    what = rng.randrange(7)
    if what == 0:
        del node[key]
    elif what == 1 and isinstance(node, dict):
        node[rng.choice(KEYS)] = node.pop(key)
    elif what == 2 and isinstance(node, dict):
        node[rng.choice([*KEYS, *WORDS])] = _anything(rng, 2)
    elif what == 3 and isinstance(node, list):
        node += [copy.deepcopy(rng.choice(node)) for _ in range(rng.choice([1, 3, 40]))]
    elif what == 4:
        other, there = rng.choice(slots)
        if other is not node:
            node[key] = copy.deepcopy(other[there]) if there in _keys(other) else None
    else:
        node[key] = _anything(rng, 2)
    return value


def _keys(node: Any) -> Any:
    return node if isinstance(node, dict) else range(len(node))


def _anything(rng: random.Random, depth: int) -> Any:
    kind = rng.random()
    if depth <= 0 or kind < 0.35:
        return rng.choice(WORDS)
    if kind < 0.6:
        return copy.deepcopy(rng.choice(VALUES))
    if kind < 0.8:
        return [_anything(rng, depth - 1) for _ in range(rng.randint(0, 4))]
    return {rng.choice(KEYS): _anything(rng, depth - 1) for _ in range(rng.randint(0, 5))}


def _text(document: Any, rng: random.Random) -> bytes:
    try:
        written = yaml.safe_dump(
            document, default_flow_style=rng.choice([None, True, False]), allow_unicode=True
        )
    except yaml.YAMLError, RecursionError, ValueError:
        written = repr(document)
    raw = written.encode("utf-8", "surrogatepass")
    return _scarred(raw, rng) if rng.random() < 0.1 else raw


def _scarred(raw: bytes, rng: random.Random) -> bytes:
    """Mutate bytes at random, regardless of their meaning."""
    data = bytearray(raw)
    for _ in range(rng.randint(1, 6)):
        at = rng.randrange(len(data) + 1)
        what = rng.randrange(5)
        if what == 0:
            del data[at : at + rng.choice([1, 4, 100])]
        elif what == 1:
            data[at:at] = rng.choice(WORDS).encode("utf-8", "surrogatepass")
        elif what == 2:
            data[at:at] = rng.randbytes(rng.choice([1, 2, 30]))
        elif what == 3:
            data[at:at] = data[at : at + 60]
        elif data:
            data[at % len(data)] ^= 1 << rng.randrange(8)
    return bytes(data)


BOMBS: tuple[Callable[[random.Random], bytes], ...] = (
    lambda rng: b"a: &a [x,x,x,x,x,x,x,x]\n" + b"".join(
        b"%c: &%c [%s]\n" % (98 + i, 98 + i, b",".join([b"*%c" % (97 + i)] * 9)) for i in range(9)
    ),
    lambda rng: b"[" * rng.choice([100, 5_000, 200_000]),
    lambda rng: b"{a: " * rng.choice([100, 50_000]),
    lambda rng: b"- " * rng.choice([100, 50_000]) + b"x",
    lambda rng: b"a: " + b"9" * rng.choice([5_000, 900_000]),
    lambda rng: b"? " * 20_000,
    lambda rng: b"\xff\xfe" + "seatrial: 2".encode("utf-16-le"),
    lambda rng: b"seatrial: 2\nname: " + b"x" * (2 << 20),
    lambda rng: b"seatrial: 2\nnetwork: {driver: local, nodes: {count: 1000000000, use: devnet}}\n",
    lambda rng: b"".join(b"k%d: 1\n" % i for i in range(60_000)),
    lambda rng: b"seatrial: 2\nexpect: [{always: {log: {match: '(a+)+$'}}}]\n",
)  # fmt: skip

STATUS = {
    "name": "v1", "height": 12, "head": [12, "ab"], "finalized": [10, "cd"], "peers": 4, "synced": True, "state": "ef",
    "layer": 13, "recent": [[9, "aa"], [10, "cd"]], "clock": 1.7e9,
}  # fmt: skip


def body(rng: random.Random) -> bytes:
    """Generate a node's response body."""
    kind = rng.random()
    if kind < 0.1:
        opening = rng.choice([b"[", b'{"a":', b'{"recent":['])
        return opening * rng.choice([10, 100_000])
    status: Any = dict(STATUS)
    for _ in range(rng.randint(0, 4)):  # some stay good
        status[rng.choice([*STATUS, "result"])] = _anything(rng, 3)
    if kind < 0.2:
        status = _anything(rng, 4)
    if kind > 0.95:
        status["recent"] = [[i, str(i)] for i in range(50_000)]
        status["state"] = "x" * 500_000
    raw = json.dumps(status).encode("utf-8", "surrogatepass")
    return _scarred(raw, rng) if rng.random() < 0.3 else raw


def http(rng: random.Random) -> bytes:
    """Generate a raw HTTP response."""
    content = body(rng)[:4000]
    lines = [
        rng.choice([b"HTTP/1.1 200 OK", b"HTTP/1.0 500", b"HTTP/1.1 204 No", b"HTTP/9 200", b"200", b"HTTP/1.1 100 Go on"]),
        rng.choice([b"Content-Length: %d" % len(content), b"Content-Length: 99999999999999", b"Content-Length: -1",
                    b"Transfer-Encoding: chunked", b"Content-Length: 3\r\nContent-Length: 4", b"X: " + b"y" * 40_000, b"X"]),
    ]  # fmt: skip
    if lines[1].startswith(b"Transfer"):
        content = b"".join(b"%x\r\n%s\r\n" % (len(p), p) for p in (content[:5], content[5:])) + b"0\r\n\r\n"
    return (
        _scarred(b"\r\n".join([*lines, b"", content]), rng)
        if rng.random() < 0.6
        else b"\r\n".join([*lines, b"", content])
    )


def journal(rng: random.Random) -> bytes:
    """A journal with damage."""
    events = [
        {"t": float(i), "wall": "x", "event": rng.choice(["run", "sample", "end", "model"]), "schema": 0}
        for i in range(5)
    ]
    raw = b"".join(json.dumps(e).encode() + b"\n" for e in events)
    return _scarred(raw, rng)


REQUESTS = (
    "hello create describe command start reconcile renew members clock stop exec usage attach peers "
    "spawner ack watch sweep sockets fetch observe probe tail nodes streams measure resolve"
).split()
FIELDS = (
    "nodes generation changes lease argv env cwd node log timeout signal within pairs hz gets every fetch "
    "sockets sweep files patterns of since to port kind count over rate hosts server name run find seq "
    "monitor"
).split()
STATE_PARTS = ("status", "cuts", "clocks", "links", "limits", "dns", "versions", "more")


def request(rng: random.Random, number: int) -> bytes:
    """Generate a request line with this ID or, rarely, a line that is not a request."""
    kind = rng.random()
    if kind < 0.1:
        return rng.choice(
            [b"{", b"[]", b"null", b"{}", b'{"id":', b"\x00\xff", b"[" * 100_000, b'{"do":"hello"}', b'"x"']
        )
    message: dict[str, Any] = {"id": number, "do": rng.choice(REQUESTS)}
    for _ in range(rng.randint(0, 4)):
        message[rng.choice(FIELDS)] = _anything(rng, 3)
    if kind < 0.4:
        state = {rng.choice(STATE_PARTS): _part(rng) for _ in range(rng.randint(0, 3))}
        change = {
            "at": rng.choice([0, 0.0, -5, 1e308, "x", None]),
            "key": "k",
            "state": state,
            "events": rng.choice([[], None, [{}], _anything(rng, 2)]),
        }
        message |= {
            "do": "reconcile",
            "generation": rng.choice([number, 0, -1, 10**30, "1", None]),
            "changes": rng.choice([[change], [change] * 3, change]),
        }
    if kind > 0.7:
        message["monitor"] = True
    message["id"] = number
    try:
        return json.dumps(message).encode("utf-8", "surrogatepass").replace(b"\n", b" ")
    except TypeError, ValueError:
        return b"{}"


def _part(rng: random.Random) -> Any:
    return rng.choice(
        [
            {"n1": {"is": rng.choice(["down", "paused", "x", None]), "signal": rng.choice(["kill", "x", 9])}},
            {"blocks": [["n1"], ["n2"]], "cut": [[0, rng.choice([1, 7, -1, "x"])]]},
            {
                "blocks": [["n1"], ["n2"]],
                "shaped": [
                    [
                        0,
                        1,
                        {"delay_s": rng.choice([0.01, -1, "x", 1e308]), "loss": rng.choice([0.1, 2, None])},
                    ]
                ],
            },
            {
                "n1": {
                    "offset_s": rng.choice([1.0, 1e308, "x", None]),
                    "drifts": rng.choice([[], [[0, 1]], [[0]], "x"]),
                }
            },
            {"n1": {"cpu": rng.choice([0.5, 0, -1, "x"]), "memory": rng.choice([1, 2**70, -1])}},
            {"n1": ["example.invalid", "x" * 300, "", 5]},
            _anything(rng, 3),
        ]
    )
