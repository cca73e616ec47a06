"""The rule that one mistake gives one error, and that a suggested replacement works.

Each possible correction is applied to a copy of the document, which is then validated again. A correction is
suggested only if validation accepts it. The errors that disappear with it were consequences, and are dropped.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass, field, replace
from itertools import product
from typing import Any

from faults.fields import format_value
from runner.scenario.document.consequences import consequences
from runner.scenario.document.edits import Edit
from runner.scenario.document.nesting import belongs_in
from runner.scenario.document.parameters import is_payload
from runner.scenario.document.synonyms import meanings_of
from runner.scenario.document.yaml_parser import Document, read
from runner.scenario.problems import (
    Cause,
    Loc,
    Problem,
    Report,
    UnknownName,
    closest_name,
    is_obvious,
    value_at,
)

MAX_CHECKS = 60
MAX_CHECKED_VALUES = 30_000
_CONTROL_KEY = "zzzz"
_REPLACEMENT = re.compile(
    r" \(did you mean (\S+)\?\)| \((?:without the space:|for a list, write) ([^()]+)\)"
    r"|; did you mean ('[^']+')\?"
)
"""The forms in which a field's parser, which sees only one value, offers a replacement for it."""

Rewrites = Callable[[Any, Cause], Iterable[Edit]]


def root_causes(
    document: Document,
    report: Report,
    check: Callable[[Document], Report],
    rewrites: Rewrites = lambda data, cause: (),
) -> list[Problem]:
    """Return one problem for each mistake in ``report``, which is the result of ``check(document)``.

    ``rewrites`` offers corrections other than renaming and moving. Once the budget of checks is spent, the
    remaining problems keep their messages.
    """
    budget = min(MAX_CHECKS, MAX_CHECKED_VALUES // max(1, len(document.values)))
    return _Corrector(document, report, check, rewrites, budget, budget * 2 // 3).problems()


def _texts(value: Any, loc: Loc) -> Iterator[tuple[Loc, str]]:
    if isinstance(value, str):
        yield loc, value
    elif isinstance(value, dict | list):
        for key, child in value.items() if isinstance(value, dict) else enumerate(value):
            yield from _texts(child, (*loc, key))


@dataclass
class _Corrector:
    document: Document
    report: Report
    check: Callable[[Document], Report]
    rewrites: Rewrites
    budget: int
    reserve: int
    """The part of the budget that is kept for renamings, which succeed far more often than indentation."""
    _explained: set[Problem] = field(default_factory=set)
    """Problems that a correction uncovered, and that its message includes."""

    def problems(self) -> list[Problem]:
        corrected: list[Problem] = []
        tried: dict[Problem, str] = {}
        for problem in self._untried(tried):
            if misplaced := self._adopt_indentation(self.report.causes[problem]):
                corrected.append(misplaced)
                continue
            before = self.report
            tried[problem] = self._correct(problem, before.causes[problem])
            if self.report is not before:
                corrected.append(replace(problem, message=tried[problem]))
        hidden = self._hidden()
        messages = {one: tried.get(one, one.message) for one in self.report.found if one not in hidden}
        self._join_missing_and_unknown(messages)
        errors = corrected + [
            replace(one, message=text) for one, text in messages.items() if one not in self.report.unused
        ]
        # An invalid section may hide the use of a parameter or definition.
        return errors or list(messages)

    def _untried(self, tried: Mapping[Problem, str]) -> Iterator[Problem]:
        """Yield the visible problems by priority, and start again whenever a correction has been adopted."""
        report = None
        while report is not self.report:
            report = self.report
            for problem in sorted(report.causes.keys() - tried.keys() - self._hidden(), key=self._priority):
                if self.budget <= 0 or report is not self.report:
                    break
                yield problem

    def _hidden(self) -> set[Problem]:
        return self._explained | consequences(self.report)

    def _priority(self, problem: Problem) -> tuple[bool, bool, int, int, str]:
        """Put unknown keys first, and then the network, because other errors follow from those."""
        cause = self.report.causes[problem]
        is_unknown_key = cause.is_key and cause.unknown
        return not is_unknown_key, cause.loc[:1] != ("network",), problem.line, problem.column, str(problem)

    def _correct(self, problem: Problem, cause: Cause) -> str:
        """Adopt the first correction that validation accepts, if any, and return the problem's message."""
        message = self._without_hint(problem, cause)
        edits = list(self.rewrites(self.document.data, cause))
        if edits and (hint := self._adopt_move(problem, cause, into_invalid=True)):
            return message + hint
        for edit in edits:
            if self._adopt(edit, problem):
                return message + edit.hint
        if cause.unknown:
            return self._correct_name(problem, cause, cause.unknown)
        return _REPLACEMENT.sub(lambda hint: self._checked_hint(hint, cause), problem.message)

    def _checked_hint(self, hint: re.Match[str], cause: Cause) -> str:
        """Return the hint, or "" if validation rejects its replacement."""
        loc, value = cause.loc, value_at(self.document.data, cause.loc)
        if self.budget <= 0 or cause.is_key or not isinstance(value, str | int | float):
            return hint[0]
        replacement = read(next(filter(None, hint.groups())), "").data
        edit = Edit(loc, loc[:-1], {loc[-1]: replacement}, hint[0])
        report = self._check(edit.applied_to(self.document))
        is_rejected = any(
            at.loc[: len(loc)] == loc and one not in self.report.causes for one, at in report.causes.items()
        )
        return "" if is_rejected else hint[0]

    def _adopt_indentation(self, cause: Cause) -> Problem | None:
        """Move an invalid entry into a sibling if that removes several problems, and return one for all."""
        causes = self.report.causes
        for entry in (loc for loc in (cause.loc, cause.loc[:-1]) if len(loc) > 1):
            if not isinstance(value_at(self.document.data, entry[:-1]), dict):
                continue
            around = {one for one, at in causes.items() if at.loc[: len(entry) - 1] == entry[:-1]}
            inside = {one for one in around if causes[one].loc[: len(entry)] == entry}
            nearby = {one for one in around - inside if not causes[one].unknown and len(entry) > 2}
            is_rejected = any(causes[one].loc == entry and causes[one].is_key for one in inside)
            for move in self._moves(entry) if nearby or (is_rejected and len(inside) > 1) else ():
                if len(move.parent) < len(entry) or self.budget <= self.reserve:
                    continue
                report = self._check(document := move.applied_to(self.document))
                remaining = set(report.found)
                # A payload accepts any entry, so only the repair of another entry counts there.
                is_repair = nearby - remaining or (len(inside) > 1 and not is_payload(move.parent))
                if is_repair and remaining <= set(self.report.found) - inside:
                    at = self.report.key_position(entry)
                    unknown = cause.unknown if entry == cause.loc and cause.is_key else None
                    text = unknown.message if unknown else f"'{entry[-1]}' is misplaced"
                    self.document, self.report = document, report
                    return Problem(at.file, at.line, at.column, text + move.hint)
        return None

    def _correct_name(self, problem: Problem, cause: Cause, unknown: UnknownName) -> str:
        name = closest_name(unknown.word, [one for one in unknown.known if one != unknown.word])
        renaming = self._renaming(cause, unknown, name) if name else None
        is_certain, note = is_obvious(unknown.word, name), self.report.note(cause.loc)
        if name and not renaming and not (cause.is_key and problem.line):  # from a parameter or an option
            return problem.message
        if renaming and is_certain and self._adopt(renaming, problem, is_certain=True):
            return unknown.message + renaming.hint + note
        if hint := self._adopt_move(problem, cause):
            return unknown.message + hint
        if renaming and not is_certain and self._adopt(renaming, problem):
            return unknown.message + renaming.hint + note
        if renaming and is_certain and (objection := self._adopt_in_part(renaming, problem)):
            return f"{unknown.message}; the closest name is '{name}', but then {objection}"
        return unknown.message + unknown.otherwise + note

    def _without_hint(self, problem: Problem, cause: Cause) -> str:
        if cause.unknown:
            return cause.unknown.message
        value = value_at(self.document.data, cause.loc)
        if cause.is_key or isinstance(value, dict) or cause.loc[:1] == ("expect",):
            return problem.message
        return f"{format_value(value)} is not valid here"

    def _adopt_move(self, problem: Problem, cause: Cause, *, into_invalid: bool = False) -> str:
        """Move an unknown key, with ``into_invalid`` only into an invalid sibling; return the hint."""
        source = cause.loc[:-1]
        for move in self._moves(cause.loc) if cause.is_key and cause.unknown else ():
            if into_invalid and not (
                len(move.parent) > len(source) and self.report.found_within(move.parent)
            ):
                continue
            if self._adopt(move, problem, control=replace(move, entries={_CONTROL_KEY: move.value})):
                if not value_at(self.document.data, source):
                    self._explained.update(one for one, at in self.report.causes.items() if at.loc == source)
                return move.hint
        return ""

    def _adopt_in_part(self, renaming: Edit, problem: Problem) -> str:
        """Apply a renaming that needs a further change, and return the message that asks for that change."""
        if self.budget <= 0:
            return ""
        report = self._check(document := renaming.applied_to(self.document))
        objections = self._objections(renaming, problem, report, is_certain=True)
        if not objections:
            return ""
        self.document, self.report = document, report
        self._explained.update(objections)
        return self._correct(objections[0], report.causes[objections[0]])

    def _renaming(self, cause: Cause, unknown: UnknownName, name: str) -> Edit | None:
        loc, hint = cause.loc, f"; did you mean '{name}'?"
        value, parent = value_at(self.document.data, loc), value_at(self.document.data, loc[:-1])
        if cause.is_key:
            is_free = isinstance(parent, dict) and loc[-1] in parent and name not in parent
            return Edit(loc, loc[:-1], {name: value}, hint) if is_free else None
        word = re.compile(rf"(?<!\w){re.escape(unknown.word)}(?!\w)")
        for path, text in _texts(value, loc):
            if word.search(text):
                return Edit(path, path[:-1], {path[-1]: word.sub(lambda _: name, text)}, hint)
        return None

    def _moves(self, loc: Loc) -> Iterator[Edit]:
        """Yield the moves of an entry into each of its siblings, and into the enclosing mapping."""
        data = self.document.data
        parent = value_at(data, loc[:-1])
        if not isinstance(parent, dict) or loc[-1] not in parent:
            return
        targets = [(*loc[:-1], key) for key in parent if key != loc[-1]]
        if loc[:-1] == ("network",):  # the network's workload has become the scenario's
            targets.append(("workload",))
        if len(loc) > 1:
            targets.append(loc[:-3] if isinstance(loc[-2], int) else loc[:-2])
        for name, target in product((str(loc[-1]), *meanings_of(str(loc[-1]))), targets):
            if isinstance(mapping := value_at(data, target), dict) and name not in mapping:
                hint = belongs_in(self.document, loc, target, renamed="" if name == loc[-1] else name)
                yield Edit(loc, target, {name: parent[loc[-1]]}, hint)

    def _adopt(
        self, edit: Edit, problem: Problem, *, is_certain: bool = False, control: Edit | None = None
    ) -> bool:
        """Apply an edit if validation accepts it, but rejects the ``control``: 'env' takes any key."""
        if self.budget <= 0:
            return False
        report = self._check(document := edit.applied_to(self.document))
        if self._objections(edit, problem, report, is_certain=is_certain):
            return False
        if control and len(self._check(control.applied_to(self.document)).found) <= len(report.found):
            return False
        self.document, self.report = document, report
        return True

    def _check(self, document: Document) -> Report:
        self.budget -= 1
        return self.check(document)

    def _objections(self, edit: Edit, problem: Problem, after: Report, *, is_certain: bool) -> list[Problem]:
        """Return the problems that count against an edit.

        A certain correction may uncover other mistakes, such as those in a section whose name was misspelt.
        """
        edited = {(*edit.parent, key) for key in edit.entries}
        known = {(one.file, one.line, one.column) for one in self.report.found if one != problem}
        return [
            one
            for one, cause in after.causes.items()
            if one == problem
            or (cause.loc if is_certain else cause.loc[: len(edit.parent) + 1]) in edited
            or (
                (one.file, one.line, one.column) not in known
                and one not in after.unused
                and (not is_certain or cause.loc == edit.parent)
            )
        ]

    def _join_missing_and_unknown(self, messages: dict[Problem, str]) -> None:
        """Report what a mapping lacks together with its first unknown key, which was meant to supply it."""
        causes = {one: cause for one, cause in self.report.causes.items() if one in messages}
        unknown_keys = {
            cause.loc[:-1]: one for one, cause in reversed(causes.items()) if cause.is_key and cause.unknown
        }
        for one, cause in causes.items():
            if cause.loc and not cause.unknown and (key := unknown_keys.get(cause.loc)):
                messages[key] += f"; {messages.pop(one)}"
