"""Events of a run as exporters get them."""

NODES = [{"name": f"v{i}", "group": "validators"} for i in range(1, 5)]


def event(kind, t, /, **fields):
    return {"t": t, "wall": f"2026-11-24T10:00:{t:06.3f}+00:00", "event": kind, **fields}


def run(name="one", nodes=NODES, scenario="halves"):
    about = {"name": scenario, "sha256": "0"}
    return event("run", 0.0, run=name, scenario=about, seed=7, seatrial="0.1", nodes=nodes)


def step(trial="split", start=2.0, end=4.0, spans=None, targets=("v1", "v2", "v3", "v4")):
    return event(
        "step", 1.0, step=trial.partition(".")[0], trial=trial, kind="partition", targets=list(targets),
        sides={}, claims=["cut"], start=start, end=end, spans=spans or [[start, end, None]], permanent=False,
    )  # fmt: skip


def model(scheduled_at, **fields):
    return event(
        "model",
        scheduled_at + 0.02,
        asked=scheduled_at,
        at=scheduled_at,
        done=scheduled_at + 0.01,
        state={},
        **fields,
    )


VERDICT = {
    "event": "verdict",
    "wall": "2026-11-24T10:00:09+00:00",
    "run": "one",
    "scenario": {"name": "halves", "sha256": "0"},
    "verdict": "violated",
    "exit_code": 1,
    "reasons": ["v1 stayed behind"],
    "expectations": [
        {"name": "after split", "verdict": "held", "recovery_s": 1.5, "reason": ""},
        {"name": "after split", "verdict": "violated", "recovery_s": None, "reason": "v1 stayed behind"},
        {"name": "after split", "verdict": "held", "recovery_s": 2.5, "reason": ""},
    ],
    "faults": [
        {"name": "split", "evidence": [{"agrees": True}, {"agrees": None}]},
        {"name": "split.2", "evidence": [{"agrees": True}]},
    ],
    "workload": {
        "pay": {"latency": {"before": {"p50_ms": 10.0, "p95_ms": 20.0, "p99_ms": 500.0}}, "lost": 2},
    },
}
