"""A trial that ends early because it held is also judged as held."""

import json
import tarfile
from types import SimpleNamespace

import pytest

from runner.engine.early_end import EarlyEnd
from runner.judge.judge import judge
from runner.judge.live.live_judge import LiveJudge
from runner.scenario import load
from tests.released.test_released import HERE, RUNS

pytestmark = pytest.mark.long


def journal(archive, name, every):
    """Downsample a stored run, merging dropped samples into the next one."""
    number, kept = 0, {}
    for line in archive.extractfile(f"runs/{name}/journal.jsonl"):
        event = json.loads(line)
        if event["event"] != "sample":
            yield event
            continue
        number += 1
        nodes = kept.pop("nodes", {})
        for node, entry in event.get("nodes", {}).items():
            old = nodes.get(node, {})
            merged = {**old, **entry}
            for key in ("facts", "points"):
                if key in old and key in entry:
                    merged[key] = {**old[key], **entry[key]}
            nodes[node] = merged
        deltas = {
            key: kept[key] | event[key] for key in ("processes", "born") if key in kept and key in event
        }
        kept = {**kept, **event, **deltas, "nodes": nodes}
        if event.get("key") or number % every == 0:
            yield kept
            kept = {}


def final_log_read(remaining):
    """Yield the events of the next read of the logs, which the engine makes before it ends a run."""
    for event in remaining:
        if event["event"] in ("log", "log_read"):
            yield event
        if event["event"] == "log_read":
            return


@pytest.mark.full
@pytest.mark.timeout(600)  # it judges every stored run many times
@pytest.mark.parametrize("every", [1, 3])
@pytest.mark.parametrize("release", ["655a1e8", "7b6cc70a", "87fb3c1"])  # later runs are too long for this
def test_stored_run_still_holds_if_its_journal_is_truncated_where_the_run_could_have_ended_early(
    release, every, tmp_path
):
    ended = 0
    with tarfile.open(HERE / release / "runs.tar.xz") as archive:
        for _, name in [run for run in RUNS if run[0] == release]:
            text = archive.extractfile(f"runs/{name}/scenario.yaml").read().decode()
            scenario = load(text, file=name).scenario
            watch, events, zero, steps = LiveJudge(scenario), [], None, {}
            early = EarlyEnd("decided", scenario, watch)
            remaining = journal(archive, name, every)
            for event in remaining:
                events.append(event)
                watch.feed(event)
                if event["event"] == "steady":
                    zero = event["zero"]
                if event["event"] == "step":
                    steps[event["trial"]] = event
                if event["event"] != "sample" or zero is None:
                    continue
                trials = [
                    SimpleNamespace(
                        pending=False,
                        awaited=False,
                        start_s=s["start"] - zero,
                        end_s=s["end"] and s["end"] - zero,
                    )
                    for s in steps.values()
                ]
                plan = SimpleNamespace(open_steps=(), occurrences=trials)
                if early.check(plan, event["t"], event["t"] - zero, events) == "decided":
                    end = {"t": event["t"] + 0.1, "event": "end", "why": "decided", "over": event["t"] + 0.1}
                    found = judge(scenario, [*events, *final_log_read(remaining), end])
                    assert {e.verdict for e in found.expectations if e.phase == "after"} <= {"held"}, (
                        name,
                        found,
                    )
                    assert all(f.healed or f.permanent for f in found.faults), (name, found.faults)
                    ended += 1
                    break
    assert ended > 10
