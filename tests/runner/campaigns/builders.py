"""Builders of gates and trial results."""

from fractions import Fraction

from runner.campaigns.model import Gate, GateTrial, Recovery, Result, Rules, Series
from runner.records.built_in_rules import BY_FILE_FORMAT, BuiltInRules

GOOD, BAD = "trials/devnet-kill-f", "trials/devnet-halves-forgets-peers"
"""The runs of the gate that is stored: one held, one violated."""


def gate(*series, held="1", format=None, **more):
    """A gate of series given as names or ``(name, times)``, with the built-in rules of a file ``format``."""
    all_series = [s if isinstance(s, Series) else Series(*_pair(s)) for s in series]
    rules = Rules(
        Fraction(held),
        built_in=BY_FILE_FORMAT[format] if format else BuiltInRules(),
        **{k: more.pop(k) for k in ("never", "inconclusive", "slower", "covers") if k in more},
    )
    return Gate("test", tuple(all_series), rules, **more)


def _pair(series):
    name, times = series if isinstance(series, tuple) else (series, 1)
    return name, f"{name}.yaml", times


def results(name, outcomes, *, undisturbed=False, recovered=(), first=1, **more):
    """Results of a series: ``+`` held, ``-`` violated, ``?`` inconclusive."""
    verdicts = {"+": "held", "-": "violated", "?": "inconclusive"}
    out = []
    for number, mark in enumerate(outcomes, first):
        found = {"after split": Recovery(recovered[number - first], 15.0)} if recovered else {}
        out.append(
            Result(
                GateTrial(name, number, undisturbed),
                f"run-{number}",
                verdicts[mark],
                reasons=(f"because {mark}",),
                recoveries=found,
                sampled_s=0.5,
                **more,
            )
        )
    return out


def put(file, old, new):
    """Edit the contents of a file."""
    text = file.read_text()
    assert old in text
    file.write_text(text.replace(old, new, 1))
