"""One mistake in a valid scenario gives one error at its line, and the suggested name repairs it."""

import json
import random
import re
from functools import cache, reduce
from itertools import islice
from operator import getitem
from pathlib import Path
from zlib import crc32

import pytest

from runner.scenario import load
from runner.scenario.document import yaml_parser

from .following_hints import followed

HERE = Path(__file__).parent
FILES = sorted([*(HERE / "samples").glob("*.yaml"), *(HERE.parents[2] / "scenarios").rglob("*.yaml")])
PER_MISTAKE = 30
DECLARATIONS = {"name", "names", "group", "zones", "save", "version", "found"}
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
    is_declaration = loc[-2:-1] in (("operations",), ("zones",), ("graphs",))
    return is_keyword(loc) and not is_declaration and renamed(data, loc, typo(loc[-1], rng))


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


MISTAKES = [misspelt_key, guessed_key, outdented_key, misspelt_value, mistyped_value]


@cache
def content(file):
    """Return the file's data, with its network file included so that mutations reach both."""
    data = yaml_parser.read(file.read_bytes(), "").data
    if isinstance(data, dict) and "driver" in data:
        return {"seatrial": 2, "network": data}
    if not isinstance(data, dict) or "seatrial" not in data or "gate" in data:
        return {}
    if isinstance(data["network"], str):
        return data | {"network": content(file.parent / data["network"])["network"]}
    return data


@cache
def is_valid(file):
    return not load(content(file), file=str(file)).problems


def paths(data, loc=()):
    for key in data if isinstance(data, dict) else range(len(data)) if isinstance(data, list) else ():
        yield *loc, key
        yield from paths(data[key], (*loc, key))


def mutants(mistake, seed=0):
    """Yield one mutant for each field. The order is by hash, so that a new file barely changes the sample."""
    sites = {}
    for file in FILES:
        for loc in paths(content(file)):
            if loc[0] == "sweep" and len(loc) > 2 and isinstance(loc[2], str):
                continue  # labels are free, and loading reads only the chosen one's value
            field = [seed, mistake.__name__, *(key if isinstance(key, str) else 0 for key in loc)]
            label = f"{field}{file.parent.name}/{file.name}{loc}"
            sites.setdefault(crc32(str(field).encode()), []).append((crc32(label.encode()), file, loc))
    for field in sorted(sites):
        rank, file, loc = min(sites[field])
        if (mutant := mistake(content(file), loc, random.Random(rank))) and is_valid(file):
            yield file, *mutant


def failure(mistake, file, data, loc):
    text = json.dumps(data, indent=1)
    problems = load(text, file=str(file)).problems
    if all("is never used" in one.message for one in problems):  # the new value is itself valid
        return None
    positions = yaml_parser.read(text, "").values
    lines = {position.line for path, position in positions.items() if path[: len(loc)] == loc}
    if mistake in (misspelt_value, mistyped_value):  # a selector or list is judged as a whole
        lines |= {positions[loc[:-1]].line, positions[loc[:-2]].line}
    if len(problems) > 1:
        return "several errors", problems
    if problems[0].line not in lines:
        return "wrong line", problems
    repaired = ", but then" not in problems[0].message and followed(text, problems[0])
    if repaired and (remaining := load(repaired, file=str(file)).problems):
        return "wrong hint", problems + remaining
    return None


@pytest.mark.parametrize("mistake", MISTAKES)
def test_one_mistake_gives_one_error_whose_hint_works(mistake):
    sample = list(islice(mutants(mistake), PER_MISTAKE))
    assert len(sample) == PER_MISTAKE
    assert not [(loc, found) for file, data, loc in sample if (found := failure(mistake, file, data, loc))]
