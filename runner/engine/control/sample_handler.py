"""The ``sample`` request: the nodes' newest facts, for a client that reacts to them."""

from __future__ import annotations

import json
from collections.abc import Mapping
from typing import Any

from runner.engine.control.state import RequestRefused
from runner.engine.control.timeline_handlers import Reply, TimelineContext
from runner.observers.peer_lists import ERROR_PREFIX, is_peer_fact
from runner.records.journal import encode


def send_sample(live: TimelineContext, message: Mapping[str, Any], reply: Reply) -> None:
    """Reply with the newest sample, as soon as it is later than the timeline time ``after_s``, if given."""
    after_s = message.get("after_s")
    if not isinstance(after_s, int | float | None):
        raise RequestRefused("'after_s' must be a number of seconds")

    def try_reply() -> bool:
        snapshot = live.watch.history.snapshot
        if snapshot is None or live.clock.zero is None:
            return False
        time_s = round(live.clock.timeline(snapshot.t), 6)
        if after_s is not None and time_s <= after_s:
            return False
        claimed = {name: node.facts for name, node in snapshot.byzantine.items() if node.answers}
        facts = {
            node: {name: value for name, value in known.items() if not _is_internal(name)}
            for node, known in {**live.watch.honest_facts(), **claimed}.items()
        }
        reply(json.loads(encode({"time_s": time_s, "facts": facts})))  # ``encode`` converts any value
        return True

    live.run_control.defer_reply(try_reply)


def _is_internal(fact: str) -> bool:
    return is_peer_fact(fact) or fact.startswith(ERROR_PREFIX)
