"""The items for the waivers that changed after a gate began, and for those that would accept a failure."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any

from runner.records.pasted_lines import scalar
from runner.reports.digest.model import Detail, Item, Mark, Record
from runner.reports.formatting import count

WAIVE = "waive"


def flow_mapping(value: Any) -> str:
    """Format a waiver as one line of YAML. Its dollar signs stay as a network file has them."""
    if isinstance(value, Mapping):
        return "{" + ", ".join(f"{scalar(key)}: {flow_mapping(own)}" for key, own in value.items()) + "}"
    if isinstance(value, list):
        return f"[{', '.join(map(flow_mapping, value))}]"
    return scalar(str(value)).replace("$$", "$")


def change_items(gate: Record) -> Iterator[Item]:
    """Say when the waivers last changed, and what became of the earlier trials. Other items list them."""
    for change in gate.get("waiver_changes", ())[-1:]:
        removed = [f"{one['key']}: {flow_mapping(one['waiver'])}" for one in change["removed"]]
        text = f"the waivers changed after {count(len(change['after']), 'trial')}"
        if earlier := change["supersedes"]["answer"]:
            text += f"; this supersedes '{earlier}'"
        yield Item(Mark.NOTE, text, [Detail("removed", removed)] if removed else [])
    for one in gate.get("judged_again", ()):
        if one["was"] != one["is"]:
            now = f"does not count, because {one['reason']}" if one["is"] == "missing" else f"is {one['is']}"
            yield Item(
                Mark.NOTE,
                f"the earlier run of {one['trial']} was {one['was']}; with the new waivers, it {now}",
            )


def advice_items(gate: Record, to_accept: list[Item]) -> list[Item]:
    """Add to the items ``to_accept`` differences the lines that waive a failure of the previous version."""
    if not (advice := gate.get("to_waive")):
        return to_accept
    text = f"to accept the previous version's failure, {advice['text']}, with your reasons:"
    own = Item(Mark.NOTE, text, code=advice["lines"])
    # Both may go at the end of the file. Those that continue its last key must then come first.
    items = [own, *to_accept] if advice["extends_last_key"] else [*to_accept, own]
    if advice["command"]:
        items.append(
            Item(Mark.NOTE, f"then decide again, which runs only the missing trials: {advice['command']}")
        )
    return items
