"""Plants the defects of one seed, and judges each."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, replace
from itertools import islice
from random import Random

from runner.judge.planting.defects import Planted
from runner.judge.planting.plant import plant
from runner.records.verdict import ExpectationVerdict
from tests.truth.planted.claims import EXCLUDED, Claim
from tests.truth.planted.exposure import Defect, has_room, is_claimed
from tests.truth.planted.record import Record
from tests.truth.planted.subjects import Subject, generated, recorded, recorded_names, result_of
from tests.truth.properties import results_of

RECORDED_EVERY = 16
"""Every so many seeds use a recorded run, which takes several times as long to judge."""
PER_SEED, ATTEMPTS = 20, 60
WEIGHTS = {"halt": 4, "stuck_node": 3, "fork": 2, "rollback": 2, "lost_connections": 2}
"""Defects that need a long period are often not claimed, so they get more attempts."""


@dataclass(frozen=True)
class Trial:
    """A planted defect that an expectation claims to exclude, and the judge's result."""

    subject: Subject
    claim: Claim
    defect: Defect
    result: ExpectationVerdict

    def __str__(self) -> str:
        defect, claim = self.defect, self.claim
        period = "t={:.2f} to {:.2f}".format(*claim.whole)
        return (
            f"{defect.kind} of {defect.node} at t={defect.at:.2f}; '{self.result.name}' claims {claim.check} "
            f"{dict(claim.fields)} from {period}; {self.result.verdict}: {self.result.reason}"
        )


def is_recorded(seed: int) -> bool:
    return seed % RECORDED_EVERY == 0


def trials_of(seed: int) -> list[Trial]:
    """Plant up to ``PER_SEED`` claimed defects into the seed's run, one at a time."""
    rng = Random(seed)
    if is_recorded(seed):
        names = recorded_names()
        subject = recorded(names[seed // RECORDED_EVERY % len(names)])
    else:
        subject = generated(rng)
    limit = PER_SEED // 2 if subject.scenario.workload else PER_SEED
    return [_judged(subject, *one) for one in islice(_claimed_defects(rng, subject), limit)]


def _claimed_defects(rng: Random, subject: Subject) -> Iterator[tuple[Claim, Defect]]:
    record = subject.record
    kinds = sorted({kind for claim in subject.claims for kind in EXCLUDED[claim.check]})
    for _ in range(ATTEMPTS if subject.claims else 0):
        (kind,) = rng.choices(kinds, [WEIGHTS.get(kind, 1) for kind in kinds])
        claim = rng.choice([claim for claim in subject.claims if kind in EXCLUDED[claim.check]])
        node = rng.choice(claim.nodes)
        opens, closes = claim.whole
        # The edges of a period are the hardest cases, and a lasting defect may begin before the period.
        times = (opens + 0.15, closes - 0.15, rng.uniform(opens, closes), rng.uniform(record.span[0], closes))
        (at,) = rng.choices(times, (3, 3, 3, 1) if claim.check == "no_crash" else (2, 0, 3, 2))
        if not has_room(claim, Defect(kind, node, at, frozenset(), record, record)):
            continue
        planted = plant(
            record.events, kind, node, at, is_permanent=claim.check != "never_back" or rng.random() < 0.5
        )
        if isinstance(planted, Planted):
            defect = Defect(kind, node, planted.at, planted.facts, record, Record(planted.events))
            if is_claimed(claim, defect):
                yield claim, defect


def _judged(subject: Subject, claim: Claim, defect: Defect) -> Trial:
    alone = replace(subject.scenario, expect=(subject.scenario.expect[claim.expectation],))
    return Trial(
        subject, claim, defect, result_of(claim, subject.scenario, results_of(alone, defect.after.events))
    )
