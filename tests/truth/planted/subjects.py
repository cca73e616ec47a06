"""The runs into which defects are planted: healthy generated runs, and recorded runs of real networks."""

from __future__ import annotations

import json
import tarfile
from collections.abc import Iterator
from dataclasses import dataclass, replace
from functools import cache
from itertools import islice
from pathlib import Path
from random import Random

import yaml

from runner.records.verdict import ExpectationVerdict
from runner.scenario import load
from runner.scenario.model import Scenario
from tests.truth.expectations import Expectation, random_expectation
from tests.truth.planted.claims import Claim, claims_of, plain_checks
from tests.truth.planted.record import Record
from tests.truth.properties import results_of
from tests.truth.recording import record
from tests.truth.scenarios import scenario_of
from tests.truth.scripts import random_script
from tests.truth.store import Store
from tests.truth.visibility import Visibility, random_visibility
from tests.truth.world import Script, World

TESTS = Path(__file__).parents[2]
EXPECTATIONS = 4


@dataclass(frozen=True)
class Subject:
    """A run, and the claims of its expectations that held."""

    name: str
    scenario: Scenario
    record: Record
    claims: list[Claim]


def generated(rng: Random) -> Subject:
    """Simulate a network without a defect, with expectations that exclude some."""
    while (script := random_script(rng)).topic in ("log", "facts") or script.stall:
        pass
    # A halt shows only after the stall time, so chains run for longer.
    script = replace(script, defects=(), last=script.last + 8 * (script.topic == "chain"))
    visibility = random_visibility(rng, script)
    if rng.random() < 0.5:
        visibility = Visibility(visibility.queries)
    expectations = tuple(islice(_claiming(rng, script), 1 if visibility.queries.lookup else EXPECTATIONS))
    scenario, world = scenario_of(len(script.nodes), visibility.queries, expectations), World(script)
    journal = Record(record(scenario, world, Store(world), visibility))
    claims = claims_of({"expect": [expectation.source() for expectation in expectations]}, journal)
    results = results_of(scenario, journal.events)
    held = [claim for claim in claims if result_of(claim, scenario, results).verdict == "held"]
    return Subject(str(script), scenario, journal, held)


def result_of(
    claim: Claim, scenario: Scenario, results: tuple[ExpectationVerdict, ...]
) -> ExpectationVerdict:
    """Return the result of a claim's expectation on its occurrence."""
    name = scenario.expect[claim.expectation].name
    return next(result for result in results if result.name in (name, f"{name} ({claim.occurrence})"))


def _claiming(rng: Random, script: Script) -> Iterator[Expectation]:
    while True:
        expectation = random_expectation(rng, script, rng.choice((1, 1, 2)))
        if expectation.phase != "before" and any(plain_checks([c.source() for c in expectation.checks], {})):
            yield expectation


@cache
def _archives() -> dict[str, bytes]:
    files = {}
    for path in sorted([*TESTS.glob("released/*/runs.tar.xz"), TESTS / "networks/runs.tar.xz"]):
        with tarfile.open(path) as archive:
            for member in (member for member in archive if member.isfile()):
                name = member.name.removeprefix("runs/")
                files[f"{path.parent.name}/{name}"] = archive.extractfile(member).read()
    return files


@cache
def recorded_names() -> list[str]:
    """Return the stored runs that held, as ``RELEASE/NAME``."""
    verdicts = {name: text for name, text in _archives().items() if name.endswith("/verdict.json")}
    return sorted(
        str(Path(name).parent) for name, text in verdicts.items() if json.loads(text)["verdict"] == "held"
    )


@cache
def recorded(name: str) -> Subject:
    """Read a stored run."""
    text, lines = (_archives()[f"{name}/{file}"].decode() for file in ("scenario.yaml", "journal.jsonl"))
    journal = Record([json.loads(line) for line in lines.splitlines()])
    return Subject(
        name, load(text, file=name).scenario, journal, list(claims_of(yaml.safe_load(text), journal))
    )
