"""A script's scenario and journal. The product derives the steady state, and picks the log lines."""

import re
from dataclasses import asdict
from itertools import combinations, takewhile

from runner.judge.live.live_judge import LiveJudge
from runner.scenario import load
from tests.builders.journals import Journal, World
from tests.builders.workload_events import Load
from tests.truth.phrases.world import DEADLINE_S, NODES, START, ZERO, Script

PORTS = {"ports": {"api": 80}}


def scenario_of(script: Script, **keys):
    reported = script.report(1.0, "n1").items()
    facts = {
        name: [f"{name}.0", f"{name}.1"] if isinstance(value, list) else name for name, value in reported
    }
    network = {"driver": "local", "quorum": "2/3", "recovery": f"{DEADLINE_S}s"}
    network |= {"nodes": {"count": 5, "run": ["node"]}, "observe": {"http": "/", "facts": facts, **PORTS}}
    kind = "isolate" if script.step in ("isolate", "halves") else "kill"
    timeline = [{"for": f"{script.fault_s}s", kind: script.targets, "name": "fault"}]
    if script.has_workload:
        lookups = {"find": {"program": ["find"], "counts": True}, "read": {"http": "/$key", **PORTS}}
        keys["workload"] = {
            "name": "payments",
            "rate": "20/s",
            "send": {"http": "/put/$key", **PORTS},
            **lookups,
        }
    document = {"seatrial": 2, "network": network, "timeline": timeline, "limits": {"lose_quorum": True}}
    loaded = load(document | keys, allow_exec=True)
    assert loaded.scenario, loaded.problems
    return loaded.scenario


def journal_of(script: Script) -> Journal:
    def edges(t):
        return [
            pair for pair in combinations(NODES, 2) if not any(script.shows("cut off", n, t) for n in pair)
        ]

    journal = Journal(World(NODES, script.report, edges), script.end, zero=ZERO)
    if script.step in ("isolate", "halves"):
        journal.split(START, script.heal, [script.targets, NODES[len(script.targets) :]], "fault")
    else:
        journal.kill(START, script.heal, script.targets, "fault")
    for node in NODES if script.step == "restart-all" else ():
        journal.add("stopping", START + 0.006, node=node, signal="term", timeout_s=10)
        journal.add("stopped", START + 0.02, node=node, forced=False, code=0, text="")
    if script.defect == "cured":
        journal.kill(*script.cure, [script.node], "cure")
    if script.defect == "exit":
        journal.add("exited", script.heal + 2.1, node=script.node, pid=8, code=1, expected=False)
        journal.add("started", script.heal + 2.2, node=script.node, pid=9, why="supervisor")
    if script.has_workload:
        _add_workload(script, journal)
    return journal


def _add_workload(script: Script, journal: Journal) -> None:
    def copies(reader, node, number, due):
        is_hit = reader == script.node and number == 7
        return {"loses write": 0, "doubles write": 2}.get(script.defect, 1) if is_hit else 1

    def answer(node, due):
        return ("ok", 4.0) if script.serves(node, due) else ("refused", "no")

    header = {"counts": True, "reads": NODES}
    Load(NODES, script.end, at=1.0, rate=20, answer=answer, stored=copies, header=header).write(journal)
    for request in ("send", "find", "read"):
        journal.add(
            "load_control",
            2.0,
            load="payments",
            request=request,
            node="n1",
            finds_written=True,
            rejects_unsent=True,
        )
    for event in [one for one in journal.extra if one["event"] == "load"]:
        acked = {str(NODES.index(node)): own["acked"] for node, own in event["nodes"].items() if own["acked"]}
        for node in (node for node in NODES if script.serves(node, event["t"])):
            there, missing = ({}, acked) if script.shows("stale read", node, event["t"]) else (acked, {})
            journal.add("read", event["t"] + 0.01, load="payments", node=node, there=there, missing=missing)


def events_of(scenario, journal: Journal, node: str = "n1", log=()) -> list[dict]:
    live = LiveJudge(scenario, derives=True)
    for t, text in log:
        for name in (name for name, pattern in live.patterns().items() if re.search(pattern, text)):
            journal.add("log", t, node=node, pattern=name, text=text, **{"from": t - 0.05})
    events = journal.events()
    for entry in events[0]["nodes"]:
        entry["group"] = "nodes"
    for event in takewhile(lambda event: event["event"] != "steady", events):
        live.feed(event)
    return [
        one | {"derived": asdict(live.scenario.derived)} if one["event"] == "steady" else one
        for one in events
    ]
