"""Compares the answers of both versions to the same read calls.

Side by side, both versions get the same request at the same moment. In adjacent periods, the candidate is
asked about the blocks that the previous version was asked about. The previous version has then shown, on the
blocks of the opening round, what time and a restart change by themselves. The candidate's own blocks have no
counterpart there, so only their outcome and shape are compared.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace

from runner.judge.comparison.answer_shapes import shape_changes
from runner.judge.comparison.answer_values import Noise, value_changes
from runner.judge.comparison.old_blocks import old_block_changes
from runner.judge.comparison.replies import (
    OPENING,
    CallReplies,
    Reply,
    call_replies,
    grouped,
    nodes_of,
    times_of,
)
from runner.judge.comparison.trial import ComparedTrial
from runner.records.comparison import ANSWER, Change, Examined

_RANKS = {what: rank for rank, what in enumerate(("error", "removed", "type", "value", "added"))}
_UNSERVED = ("connection refused", "code -32601", "status 401", "status 403", "status 501", "UNIMPLEMENTED")
"""Outcomes that say nothing about a missing object, because the call itself is not available."""
MAX_NAMED = 4


def answer_changes(trial: ComparedTrial) -> tuple[list[Change], list[Examined]]:
    """Return how the candidate's answers differ, and which calls were compared."""
    changes: list[Change] = []
    examined: list[Examined] = []
    unserved: list[str] = []
    precedes_halt = any(event["step"] == "" for event in trial.events["answers"])
    calls = call_replies(trial, metrics=False)
    for call in calls:
        comparison = _Comparison(call, side_by_side=trial.design == "halves", precedes_halt=precedes_halt)
        found = _one_per_field(comparison.changes())
        changes += found
        problem = "" if found else comparison.why_not_compared()
        if not problem:
            examined.append(Examined(ANSWER, call.of, count=1))
        elif call.from_preset and not call.problem:
            # A preset lists calls for many chains. Those that this one lacks share one line.
            unserved.append(call.of)
            examined.append(Examined(ANSWER, call.of))
        if problem := problem or comparison.blind_spot:
            examined.append(Examined(ANSWER, call.of, problem=problem))
    if unserved:
        names = ", ".join(unserved[:MAX_NAMED]) + ", …" * (len(unserved) > MAX_NAMED)
        problem = f"{len(unserved)} had no arguments, or no version served them: {names}"
        examined.append(Examined(ANSWER, "calls of the preset", problem=problem))
    if not any(one.count for one in examined):
        examined = [Examined(ANSWER, problem="no read call was answered by both versions")]
    damage, sampled = old_block_changes(trial, calls, changes)
    return [*changes, *damage], [*examined, *sampled]


def _one_per_field(changes: Iterable[Change]) -> list[Change]:
    by_field: dict[str, Change] = {}
    for change in sorted(changes, key=lambda one: (not one.refuses, not one.is_certain, _RANKS[one.what])):
        by_field.setdefault(change.field, change)
    return sorted(by_field.values(), key=lambda one: (_RANKS[one.what], one.field))


class _Comparison:
    """The comparison of one call."""

    def __init__(self, call: CallReplies, *, side_by_side: bool, precedes_halt: bool) -> None:
        self._call, self._side_by_side, self._precedes_halt = call, side_by_side, precedes_halt
        self._previous = grouped(call.previous, lambda reply: reply.arguments)
        rounds = grouped(call.previous, lambda reply: (reply.round, reply.arguments)).values()
        self._is_erratic = any(len({reply.outcome for reply in replies}) > 1 for replies in rounds)
        """Whether previous nodes had different outcomes at the same time, as when only a leader answers."""
        self._expires = call.about == "state" or any(map(_has_expired, self._previous.values()))
        """Whether a node stops answering about old data by itself."""
        self.blind_spot = ""
        """Why this trial could not have seen a change that another one found."""

    def why_not_compared(self) -> str:
        """Return why the replies show neither a difference nor the lack of one; empty if they do."""
        call = self._call
        if not (call.previous and call.candidate):
            return call.problem or ("no node replied" if call.first_round else "the run gave it no arguments")
        if all(reply.times < 2 for reply in call.candidate) and call.problem:
            return call.problem  # no difference counts unless it is repeated
        if any(reply.document for reply in call.previous) or self._is_expected_error(call.previous[-1]):
            return ""
        return f"both versions give {call.previous[-1].outcome}"

    def _is_expected_error(self, reply: Reply) -> bool:
        is_served = reply.kind == "error" and not any(part in _UNSERVED for part in reply.outcome.split(", "))
        return self._call.about == "missing" and is_served

    def changes(self) -> Iterator[Change]:
        """Yield the changes. A field may have several."""
        call = self._call
        if not (call.previous and call.candidate):
            return
        self.blind_spot = call.problem
        if call.about != "node":
            yield from self._same_data()
        previous, candidate = call.previous, call.candidate
        if call.about != "node" and not self._side_by_side and "" not in call.first_round:
            previous, candidate = self._new_data()
        if call.about == "node" or (candidate is not call.candidate and candidate):
            # A call may fail in the opening round because the chain is young.
            opening = [reply for reply in previous if reply.round == OPENING]
            previous = previous if any(reply.document for reply in opening) else previous[len(opening) :]
            yield from self._outcomes(previous, candidate, same_data=False)
        yield from shape_changes(call, candidate, side_by_side=self._side_by_side)

    def _new_data(self) -> tuple[list[Reply], list[Reply]]:
        """Return each version's replies about its own blocks, if these are enough and offer the same."""
        call = self._call
        previous, candidate = (
            [reply for reply in replies if call.first_round[reply.arguments] == reply.round]
            for replies in (call.previous, call.candidate)
        )
        contents = [call.contents.get(reply.arguments, frozenset()) for reply in previous]
        usual = frozenset.intersection(*contents) if contents else frozenset()
        candidate = [reply for reply in candidate if usual <= call.contents.get(reply.arguments, frozenset())]
        is_enough = all(len({reply.arguments for reply in own}) >= 2 for own in (previous, candidate))
        return (previous, candidate) if is_enough else ([], [])

    def _same_data(self) -> Iterator[Change]:
        call, noise = self._call, Noise(self._call.previous)
        # Only a call that the previous version got in two rounds can be compared across rounds.
        has_control = self._precedes_halt or self._is_repeated(call.previous)
        has_value_control = self._precedes_halt or self._is_repeated(
            one for one in call.previous if one.document
        )
        if not (self._side_by_side or has_control):
            self.blind_spot = self.blind_spot or "the previous version was asked about no block twice"
        # A preset knows that its final data is kept, even if the young chain of the opening round had none.
        is_kept = not self._expires and (has_control or (call.from_preset and call.about == "final"))
        for previous, candidate in self._pairs():
            is_simultaneous = previous[0].round == candidate[0].round
            if is_simultaneous or is_kept:
                for change in self._outcomes(previous, candidate, same_data=True):
                    # Nodes of the same age prune alike, but one trial may meet the moment between two.
                    yield replace(change, is_certain=False) if self._expires else change
            old, new = ([reply for reply in own if reply.document] for own in (previous, candidate))
            if (is_simultaneous or has_value_control) and times_of(old) >= 2 and new:
                yield from value_changes(call, noise, old, new)

    @staticmethod
    def _is_repeated(replies: Iterable[Reply]) -> bool:
        by_arguments = grouped(replies, lambda reply: reply.arguments).values()
        return any(own[0].round != own[-1].round for own in by_arguments)

    def _pairs(self) -> list[tuple[list[Reply], list[Reply]]]:
        """Return the candidate's replies by round and arguments, each after the previous version's."""
        pairs = []
        for (number, arguments), candidate in grouped(self._call.candidate, lambda one: one[:2]).items():
            rounds = grouped(self._previous.get(arguments, ()), lambda reply: reply.round)
            if previous := rounds.get(number if self._side_by_side else max(rounds, default=OPENING)):
                pairs.append((previous, candidate))
        if self._side_by_side or self._precedes_halt:
            return pairs
        # The opening round's blocks are now older than any that the previous version was asked about.
        return [pair for pair in pairs if self._call.first_round[pair[0][0].arguments] != OPENING] or pairs

    def _outcomes(
        self, previous: Sequence[Reply], candidate: Sequence[Reply], *, same_data: bool
    ) -> Iterator[Change]:
        """Yield a change if the previous version always had one outcome, and a candidate node never."""
        call = self._call
        if len({reply.outcome for reply in previous}) != 1 or times_of(previous) < 2:
            return
        before, by_node = previous[0], grouped(candidate, lambda reply: reply.node)
        changed = {
            node: own[0]
            for node, own in by_node.items()
            if times_of(own) >= 2 and all(reply.outcome != before.outcome for reply in own)
        }
        is_unanimous, old_nodes = len(changed) == len(by_node), nodes_of(call.previous)
        # A single node may have a role that others have not.
        has_peer = len(nodes_of(previous)) >= 2 or (len(old_nodes) >= 2 and not self._is_erratic)
        if not changed or not (has_peer or nodes_of(previous) == set(changed) or len(changed) >= 2):
            return
        if self._is_erratic and not (is_unanimous and has_peer):
            return
        after = next(iter(changed.values()))
        if before.kind in ("closed", "silence") and after.document is None:
            return
        refuses = before.document is not None or self._is_expected_error(before)
        text = f"gives {after.outcome or 'an answer'} instead of {before.outcome or 'an answer'}"
        text += f" for {after.arguments}" if after.arguments else ""
        text += "" if is_unanimous else f" at {', '.join(sorted(changed))}"
        text += f": {after.message}" if after.message else ""
        is_decisive = after.kind in ("answer", "error") and (same_data or self._side_by_side)
        is_certain = (
            is_decisive and is_unanimous and min(len(changed), len(old_nodes)) >= 2 and not self._is_erratic
        )
        yield Change(
            ANSWER, call.of, "error" if refuses else "added", "", text, refuses, is_certain and refuses
        )


def _has_expired(replies: Sequence[Reply]) -> bool:
    """Return whether the same arguments were answered in one round, and not in a later one."""
    answered = min((reply.round for reply in replies if reply.document), default=None)
    return answered is not None and any(reply.round > answered and not reply.document for reply in replies)
