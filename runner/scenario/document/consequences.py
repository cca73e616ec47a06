"""Recognition of errors that follow from an invalid value for which no correction is known."""

from __future__ import annotations

from fnmatch import fnmatchcase

from runner.scenario.problems import Cause, Problem, Report


def consequences(report: Report) -> set[Problem]:
    """Return the problems that another one explains. They never include all problems."""
    causes = {one: cause for one, cause in report.causes.items() if one not in report.unused}
    unknown_keys = {cause.loc for cause in causes.values() if cause.is_key and cause.unknown}
    invalid = {
        ".".join(key for key in cause.loc if isinstance(key, str))
        for cause in causes.values()
        if not cause.depends_on
    }
    patterns = {pattern for cause in causes.values() for pattern in cause.depends_on}
    broken = {pattern for pattern in patterns if any(fnmatchcase(path, pattern) for path in invalid)}
    explained = {
        one
        for one, cause in causes.items()
        if broken.intersection(cause.depends_on)
        or any(cause.loc[:depth] in unknown_keys for depth in range(len(cause.loc) + (not cause.is_key)))
        or _misses_dropped_key(cause, report)
    }
    return explained if len(explained) < len(causes) else set()


def _misses_dropped_key(cause: Cause, report: Report) -> bool:
    """Return whether a problem asks for a key that its mapping does have, but with an invalid value."""
    mappings = (cause.loc, cause.loc[:-1]) if cause.is_key else (cause.loc,)
    return any((*loc, key) in report.dropped for loc in mappings for key in cause.needs)
