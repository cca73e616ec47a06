"""One mistake in a valid scenario gives one error at its line, and the suggested name repairs it."""

import json
import random
import re
from functools import reduce
from operator import getitem
from pathlib import Path

import pytest

from runner.scenario import load
from runner.scenario.document import yaml_parser

from .following_hints import followed

SAMPLES = sorted((Path(__file__).parent / "samples").glob("*.yaml"))
PER_SAMPLE = 3
DECLARATIONS = {"name", "names", "group", "zones", "save", "version"}
FREE_KEYS = {"parameters", "define", "units", "lists", "ports", "facts", "versions", "sides", "labels"}
EVERYDAY_WORDS = ("wait", "expect", "target", "time", "type", "port", "steps", "node", "delay", "after")


def at(data, loc):
    return reduce(getitem, loc, data)


def renamed(data, loc, name):
    data = json.loads(json.dumps(data))
    parent = at(data, loc[:-1])
    for key in list(parent):
        parent[name if key == loc[-1] else key] = parent.pop(key)
    return data, (*loc[:-1], name)


def changed(data, loc, value):
    data = json.loads(json.dumps(data))
    at(data, loc[:-1])[loc[-1]] = value
    return data, loc


def typo(word, rng):
    index = rng.randrange(len(word))
    return word[: index + 1] + word[index:]


def is_keyword(loc):
    return isinstance(loc[-1], str) and FREE_KEYS.isdisjoint(loc[:-1])


def misspelt_key(data, loc, rng):
    return is_keyword(loc) and renamed(data, loc, typo(loc[-1], rng))


def guessed_key(data, loc, rng):
    word = rng.choice(EVERYDAY_WORDS)
    return is_keyword(loc) and word not in at(data, loc[:-1]) and changed(data, (*loc[:-1], word), "5s")


def outdented_key(data, loc, rng):
    if not is_keyword(loc) or len(loc) < 2 or not isinstance(loc[-2], str) or loc[-1] in at(data, loc[:-2]):
        return None
    data, moved = changed(data, (*loc[:-2], loc[-1]), at(data, loc))
    del at(data, loc[:-1])[loc[-1]]
    return data, moved


def misspelt_value(data, loc, rng):
    value = at(data, loc)
    if not isinstance(value, str) or DECLARATIONS.intersection(loc) or loc[0] == "parameters":
        return None
    return changed(data, loc, re.sub("[a-z_]+", lambda word: typo(word[0], rng), value, count=1))


def mistyped_value(data, loc, rng):
    return loc[0] != "parameters" and changed(data, loc, rng.choice([None, [[1]], -1.5]))


def failures(sample, mistake, count):
    document, rng = yaml_parser.read(sample.read_bytes(), ""), random.Random(sample.name)
    mutants = [one for loc in document.values if loc and (one := mistake(document.data, loc, rng))]
    for data, loc in rng.sample(mutants, min(count, len(mutants))):
        text = json.dumps(data, indent=1)
        problems = load(text, file=str(sample)).problems
        positions = yaml_parser.read(text, "").values
        lines = {position.line for path, position in positions.items() if path[: len(loc)] == loc}
        if mistake in (misspelt_value, mistyped_value):  # a selector or list is judged as a whole
            lines |= {positions[loc[:-1]].line, positions[loc[:-2]].line}
        if len(problems) > 1 or any(one.line not in lines for one in problems):
            yield loc, at(data, loc), [one.message for one in problems]
        elif problems and ", but then" not in problems[0].message:
            repaired = followed(text, problems[0])
            if repaired and (remaining := load(repaired, file=str(sample)).problems):
                yield loc, at(data, loc), [one.message for one in problems + remaining]


@pytest.mark.parametrize(
    "mistake", [misspelt_key, guessed_key, outdented_key, misspelt_value, mistyped_value]
)
def test_one_mistake_gives_one_error_whose_hint_works(mistake):
    assert not [(one.name, *failure) for one in SAMPLES for failure in failures(one, mistake, PER_SAMPLE)]
