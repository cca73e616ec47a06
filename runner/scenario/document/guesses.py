"""Rewrites of the syntax that new users guess. ``corrections`` suggests those that validation accepts."""

from __future__ import annotations

import json
import re
from collections.abc import Iterator, Mapping
from typing import Any

from faults.fault import catalogue
from faults.fields import AMOUNT, Targets, as_list
from runner.scenario.document.edits import Edit
from runner.scenario.document.pydantic_errors import keys_of
from runner.scenario.document.synonyms import synonym_among
from runner.scenario.problems import Cause, Loc, closest_name, is_obvious, value_at

_Entries = Mapping[Any, Any]
_MAX_HINT_LENGTH = 200
_URL = re.compile(r"http://(?:\$address|localhost|127\.0\.0\.1):(\d{1,5})(/\S*)?")
_RISES = ("increases", "increasing", "grows", "rises", "advances")
_USUAL_FACTS = {"agree": "head", "progress": "height", "never_back": "height", "no_conflict": "finalized"}
_INVARIANTS = ("no_crash", "no_conflict", "never_back", "nothing_lost", "nothing_twice")
_MAIN_FIELDS = {
    "clock": ("offset",),
    "cut": ("between",),
    "fsync": ("delay",),
    "link": ("delay", "loss"),
    "partition": ("sides",),
    "ready": ("port",),
    "upgrade": ("to",),
}
_AT_RANDOM = ("random", "any", "one")


def rewrites(data: Any, cause: Cause) -> Iterator[Edit]:
    """Yield the edits that may express what the author of an invalid entry meant."""
    # An unknown key can also mean that the whole mapping has the wrong form.
    for loc in (cause.loc[:-1], cause.loc) if cause.is_key and cause.unknown else (cause.loc,):
        value, parent = value_at(data, loc), value_at(data, loc[:-1])
        if not loc or value is None:
            continue
        key = loc[-1]
        is_whole = loc != cause.loc
        for entries in _mappings(loc, value) if is_whole else _entries(value, parent, cause):
            texts = [
                _flow(one) if isinstance(key, int) else _flow({name: one})[1:-1]
                for name, one in entries.items()
            ]
            verb = "write the whole entry as" if is_whole else "write"
            hint = f"; {verb} " + " and ".join(f"'{text}'" for text in texts)
            is_free = all(one == key or (isinstance(parent, dict) and one not in parent) for one in entries)
            if is_free and len(hint) <= _MAX_HINT_LENGTH and entries != {key: value}:
                yield Edit(loc, loc[:-1], entries, hint)


def _entries(value: Any, parent: Any, cause: Cause) -> Iterator[_Entries]:
    section, key = cause.loc[0], cause.loc[-1]
    if section == "expect" and len(cause.loc) == 2:
        yield from _mappings(cause.loc, value)
        return
    if not cause.is_key:
        yield from ({key: one} for one in _values(str(key), value, cause))
    if cause.loc == ("workload",) and isinstance(value, dict):
        yield {key: {"send": "transactions", **value}}
    elif section == "network":
        yield from _network_entries(key, value, in_observe="observe" in cause.loc[:-1])
    elif section == "timeline" and len(cause.loc) == 3:
        yield from _step_entries(str(key), value, parent, cause)
    elif section == "timeline" and key in ("of", "nodes", "targets"):
        yield from _picks(value)
    elif section == "expect" and cause.is_key and len(cause.loc) == 3:
        yield {"that": _condition({key: value})}
    elif cause.is_key and value in _RISES:
        yield {"progress": key}


def _mappings(loc: Loc, value: Any) -> Iterator[_Entries]:
    if loc[0] == "expect" and len(loc) == 2:
        yield from ({loc[1]: one} for one in _expectations(value))
    elif not isinstance(value, dict):
        return
    elif loc[-1] == "partition" and value.keys().isdisjoint(keys_of(catalogue()["partition"])):
        yield {"partition": {"sides": value}}
    elif loc == ("network", "nodes") and all(isinstance(one, dict) for one in value.values()):
        yield {"nodes": [{"group": name, **one} for name, one in value.items()]}


def _values(key: str, value: Any, cause: Cause) -> Iterator[Any]:
    text = str(value)
    if value in ("all", "everyone"):
        yield "nodes"
    elif key == "for" and value in ("forever", "permanent", "end"):
        yield "rest"
    elif key == "after" and value in ("heal", "healing", "recovery", "end", "fault", "timeline"):
        yield "faults"
    elif key in ("delay", "jitter") and type(value) is int:
        yield f"{value}ms"
    elif minutes := re.fullmatch(r"(\d{1,4})m ?(\d\d?)s?", text):
        yield f"{int(minutes[1]) * 60 + int(minutes[2])}s"
    elif text.startswith("$.") and "facts" in cause.loc:
        yield text[2:]
    elif key in _MAIN_FIELDS and not isinstance(value, dict):
        yield from ({field: value} for field in _MAIN_FIELDS[key])
    elif cause.unknown and (numbered := re.fullmatch(r"([a-z])[a-z]*[-_]?(\d+)", text)):
        yield numbered[1] + numbered[2]
    elif cause.loc[0] in ("expect", "define") and isinstance(condition := _condition(value), dict):
        yield condition


def _step_entries(key: str, value: Any, step: Any, cause: Cause) -> Iterator[_Entries]:
    if key == "rolling" and value is True:
        yield {"roll": {}}
    elif key == "rolling_restart":
        yield {"restart": "nodes" if value in ("all", True) else value, "roll": {}}
    elif key in ("repeat", "times", "loop") and type(value) is int:
        yield {"repeat": {"times": value, "every": step.get("every", "1m")}}
    elif key in ("start", "after", "from") and str(value)[:1].isdigit():
        yield {"at": value}
    elif key in ("every", "interval"):
        yield {"repeat": {"times": 3, "every": value}}
    elif cause.is_key and cause.unknown:
        for kind in ("link", "starve", "clock"):
            fields = [one for one in keys_of(catalogue()[kind]) if one not in Targets.model_fields]
            if field := key if key in fields else synonym_among(key, fields):
                yield {kind: {field: value}}
    else:
        yield from ({key: one} for one in _picks(value))


def _picks(value: Any) -> Iterator[_Entries]:
    if value in _AT_RANDOM:
        yield {"pick": 1}
    elif value != "rest" and re.fullmatch(AMOUNT, str(value)):
        yield {"pick": value}


def _expectations(value: Any) -> Iterator[_Entries]:
    within = "30s"
    if isinstance(value, dict):
        within = value.get("within", within)
        if len(conditions := [item for item in value.items() if item[0] != "within"]) != 1:
            return
        [(key, inner)] = conditions
        if key == "never":
            yield {"always": {"not": inner}}
            yield from _expectations(f"no_{inner}")
        value = inner if key in ("eventually", "that") else {key: inner}
    condition = _condition(value)
    if (next(iter(condition), "") if isinstance(condition, dict) else condition) in _INVARIANTS:
        yield {"always": condition}
    else:
        yield {"after": "faults", "within": within, "that": condition}


def _condition(value: Any) -> Any:
    if isinstance(value, dict) and len(value) == 1:
        [(key, inner)] = value.items()
        return {"progress": key} if inner in _RISES else _condition(key) if inner is True else value
    if not isinstance(value, str):
        return value
    name = closest_name(value, [*_USUAL_FACTS, *_INVARIANTS, "up"])
    if not is_obvious(value, name):
        return value
    return {name: _USUAL_FACTS[name]} if name in _USUAL_FACTS else name


def _network_entries(key: str | int, value: Any, *, in_observe: bool) -> Iterator[_Entries]:
    if key in ("port", "ports") and all(type(port) is int for port in as_list(value)):
        yield {
            "ports": {f"p{index + 1}" if index else "main": port for index, port in enumerate(as_list(value))}
        }
    elif key == "env" and isinstance(value, list) and all("=" in str(one) for one in value):
        yield {key: dict(str(one).split("=", 1) for one in value)}
    elif key == "name" and isinstance(value, str):
        yield {"group": value}
    elif key == "facts" and isinstance(value, list):
        yield {key: {str(one): one for one in value}}
    elif key in ("http", "url") and (query := _http_query(value)):
        yield query
    elif in_observe and key == "height" and isinstance(value, str):
        yield {"facts": {key: value}}
    elif in_observe and key in ("json", "field", "path") and isinstance(value, str):
        yield {"facts": {value.rpartition(".")[2]: value}}
    elif in_observe and isinstance(key, str) and isinstance(value, dict) and "http" in value:
        path = next((one for name, one in value.items() if name != "http" and isinstance(one, str)), key)
        yield {**(_http_query(value["http"]) or {"http": value["http"]}), "facts": {key: path}}


def _http_query(url: Any) -> _Entries:
    match = _URL.fullmatch(str(url))
    return {"http": match[2] or "/", "ports": {"http": int(match[1])}} if match else {}


def _flow(value: Any) -> str:
    if isinstance(value, dict):
        return "{" + ", ".join(f"{_flow(key)}: {_flow(one)}" for key, one in value.items()) + "}"
    if isinstance(value, list):
        return f"[{', '.join(map(_flow, value))}]"
    is_plain = isinstance(value, str) and re.fullmatch(r"(?![\d.]+$)[-+]?[\w$/][\w$/.%+<>=! -]*", value)
    return str(value) if is_plain else json.dumps(value)
