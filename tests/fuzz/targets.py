"""Fuzz targets: functions of bytes that raise only if an invariant fails.

The invariants are: no unexpected exception, a position for every problem, a reply to every request, and
bounded output. The caller limits time and memory (see ``__main__``).
"""

from __future__ import annotations

import json
from collections.abc import Callable, Mapping
from pathlib import Path
from tempfile import TemporaryDirectory

from faults.agent.queries.http_parser import MalformedResponse, Response
from runner.engine.observe.queries import NodeQuery
from runner.engine.observe.sampler import Sampler
from runner.networks.local import describe_nodes
from runner.observers.http_json import http
from runner.observers.observer import catalogue
from runner.plan.planner import PlanError, make
from runner.plan.render.formats import as_json
from runner.plan.render.formats import text as as_text
from runner.records.journal import JournalError, Reader, encode
from runner.scenario import load

MOST_NODES = 200
"""Larger networks are checked but not planned here: they are valid, and take their time."""
MAX_PROBLEMS = 2_000
"""Maximum number of problems reported for one file: more would not be useful."""


class Broken(AssertionError):
    """A guarantee was violated."""


def scenario(data: bytes) -> str:
    """Validate a scenario, plan it if it is valid, and return the outcome."""
    loaded = load(data, file="hostile.yaml")
    if loaded.scenario is None:
        if not loaded.problems:
            raise Broken("neither a scenario nor a problem")
        if len(loaded.problems) > MAX_PROBLEMS:
            raise Broken(f"{len(loaded.problems)} problems for one file")
        for problem in loaded.problems:
            if problem.file == "hostile.yaml" and (problem.line < 1 or problem.column < 1):
                raise Broken(f"a problem without a place: {problem}")
            if (
                "\n" in problem.message
                or "Traceback (most recent" in problem.message
                or not problem.message.strip()
            ):
                raise Broken(f"a problem that is not one line for people: {problem!r}")
        return "refused"
    if loaded.problems:
        raise Broken("a scenario, and problems as well")
    nodes = describe_nodes(loaded.scenario.network)
    if len(nodes) > MOST_NODES:
        return "accepted"
    try:
        plan = make(loaded.scenario, nodes, 1)
    except PlanError as error:
        if not error.problems:
            raise Broken("a plan refused for no reason") from None
        return "refused at plan"
    json.dumps(as_json(plan))
    as_text(plan)
    return "planned"


def reading(data: bytes) -> str:
    """A body that a node answered with, through every observer and the sampler."""
    body = data.decode("utf-8", "replace")
    observers = [
        *catalogue().values(),
        http("/x", 1, {"height": "result.height", "peers": "result.peers", "head": "0.-1.x"}),
    ]
    for observer in observers:
        sampler = Sampler(("n",), {"n": [NodeQuery("n", "n", observer)]})
        sample = {"answers": {"n": True}, "bodies": {"n": body}, "stamps": {"n": 1.0}}
        taken = sampler.convert(sample, 1.0, lambda _node, at: at, None, {"n": True})
        text = encode(taken)
        if len(text) > 4 * len(body) + 2000:
            raise Broken(f"{len(body)} bytes of a node's answer became {len(text)} in the journal")
    return "read"


def answer(data: bytes) -> str:
    """Bytes that a node sent where HTTP was expected, in pieces."""
    for size in (1, 7, 1 << 16):
        one = Response()
        try:
            for i in range(0, min(len(data), 1 << 14 if size == 1 else len(data)), size):
                if one.feed(data[i : i + size]):
                    break
            else:
                one.end()
        except MalformedResponse:
            continue
    return "taken"


def journal(data: bytes) -> str:
    """A journal that was damaged or forged."""
    with TemporaryDirectory(prefix="seatrial-fuzz-") as folder:
        path = Path(folder) / "journal.jsonl"
        path.write_bytes(data)
        try:
            events = list(Reader(path).events())
        except JournalError:
            return "refused"
    return f"{min(len(events), 1)} or more"


TARGETS: Mapping[str, Callable[[bytes], str]] = {
    "scenario": scenario,
    "reading": reading,
    "answer": answer,
    "journal": journal,
}
