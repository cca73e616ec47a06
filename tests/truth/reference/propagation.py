"""Reference semantics of ``propagates`` with a latency of 1 s. One message appears in every tick."""

from __future__ import annotations

from tests.truth.expectations import Check
from tests.truth.reference.logic import BORDERLINE, Truth, meets_share, unanimous
from tests.truth.reference.scope import Scope


def propagates(scope: Scope, check: Check, tick: int) -> Truth:
    if not (targets := scope.targets(check, tick)):
        return None

    def of_message(sent: int) -> Truth:
        receivers = scope.world.receivers(sent)
        restarted = any(
            state[n].stopped or (state[n].starting and scope.phase != "after")
            for state in scope.states[sent : tick + 1]
            for n in targets
        )
        if restarted or not receivers or (sent <= scope.first and scope.phase != "before"):
            return BORDERLINE
        return meets_share(check.fields.get("share", "all"), len(receivers & set(targets)), len(targets))

    return unanimous(map(of_message, range(tick - 4, tick - 1)))
