"""Judges how the candidate's answers about a wide sample of old blocks differ from the previous version's."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from runner.judge.comparison.answer_values import Noise
from runner.judge.comparison.replies import CallReplies, quoted
from runner.judge.comparison.trial import ComparedTrial
from runner.records.comparison import ANSWER, Change, Examined
from runner.records.events.calls import OLD_BLOCKS, OldBlockChange, OldBlocksEvent, path_text

ENOUGH = 3000
"""A smaller sample misses damage to one block in a thousand in over 5% of trials, so a snapshot needs it."""
PRUNING_SLACK = 10
"""A node that keeps a fixed number of blocks drops as many as it gains, give or take these."""


def old_block_changes(
    trial: ComparedTrial, calls: Sequence[CallReplies], known: Sequence[Change]
) -> tuple[list[Change], list[Examined]]:
    """Return the changes besides those ``known`` from the newest blocks, and how many heights were read."""
    has_groups = len({event["group"] for event in trial.events["answers"]}) > 1
    by_name = {call.of: call for call in calls}
    changes: list[Change] = []
    for event in trial.events["old_blocks"]:
        of = f"{event['group']}: {event['call']}" if has_groups else event["call"]
        noise = Noise(by_name[of].previous if of in by_name else ())
        reported = [one.field for one in known if one.of == of and one.refuses]
        changes += (
            _change(f"{of} (old blocks)", one, event)
            for one in event["changes"]
            if _is_damage(one, event, noise) and not _is_known(one, reported)
        )
    return changes, list(_examined(trial))


def _is_common(change: OldBlockChange) -> bool:
    return 2 * change["count"] > change["among"]


def _is_known(change: OldBlockChange, fields: Sequence[str]) -> bool:
    """Return whether most blocks have the change, and the newest showed it in this field or an outer one."""
    path = change["path"]
    outer = (path_text(path[:end]) for end in range(bool(path), len(path) + 1))
    return _is_common(change) and any(field in fields for field in outer)


def _is_damage(change: OldBlockChange, event: OldBlocksEvent, noise: Noise) -> bool:
    if change["what"] in ("value", "removed"):
        path = tuple(change["path"])
        return all(path[:end] not in noise.values | noise.shapes for end in range(len(path) + 1))
    if event["about"] == "state":  # which nodes may prune
        return False
    # A node that had pruned before may do so in batches of any size.
    is_pruning = event["lowest"] > 1 or change["last"] <= 2 * event["growth"] + PRUNING_SLACK
    return change["what"] == "error" or not is_pruning


def _change(of: str, change: OldBlockChange, event: OldBlocksEvent) -> Change:
    subject = quoted(tuple(change["path"]))
    finding = {"value": f"{subject} has another value", "removed": f"{subject} is gone"}.get(
        change["what"], f"gives {change['outcome']} instead of an answer"
    )
    heights = ", ".join(map(str, change["heights"])) + ", …" * (change["count"] > len(change["heights"]))
    text = f"{finding} at {change['count']:,} of {event['compared']:,} heights ({change['node']}: {heights})"
    # A field that stayed the same in most blocks does not depend on the time or the tip.
    is_certain = change["what"] != "dropped" and not _is_common(change)
    what = "error" if change["what"] == "dropped" else change["what"]
    return Change(ANSWER, of, what, path_text(change["path"]), text, refuses=True, is_certain=is_certain)


def _examined(trial: ComparedTrial) -> Iterator[Examined]:
    for group in trial.scenario.network.groups:
        events = [one for one in trial.events["old_blocks"] if one["group"] == group.name]
        # The first call reads whole blocks. A large sample of a lighter call does not make up for it.
        event = min(events, key=lambda one: one["about"] != "final", default=None)
        if event:
            yield Examined(OLD_BLOCKS, group.name, count=event["compared"])
        if not (group.snapshot and group.versions and trial.design == "periods"):
            continue
        of = f"most old blocks of {group.name}"
        if event is None:
            yield Examined(ANSWER, of, problem="no call needs only $height")
        else:
            yield Examined(ANSWER, of, problem=_shortfall(event), is_required=True)


def _shortfall(event: OldBlocksEvent) -> str:
    needed = min(ENOUGH, (event["highest"] + 2 - event["lowest"]) // 2) or 1
    if event["compared"] >= needed:
        return ""
    return (
        f"both versions answered '{event['call']}' in time at only {event['compared']:,} of the "
        f"{needed:,} heights needed, so a damaged history could go unseen"
    )
