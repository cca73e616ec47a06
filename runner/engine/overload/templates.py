"""Adapts a workload's requests to an overload. Pure."""

from __future__ import annotations

import re
from dataclasses import replace
from typing import Literal

from runner.engine.observe.queries import map_strings
from runner.scenario.workloads.workload_request import request_text
from runner.workload.config import RequestTemplate, Workload


def with_unique_keys(load: Workload) -> Workload:
    """Let a register's ``send`` write a new key each time. A word is valid base64 too."""
    if load.register is None:
        return load
    return replace(load, send=_with_word(load.send, r"\$value(_base64)?"), register=None)


def with_large_values(load: Workload) -> tuple[Workload, Literal["word", "key"]]:
    """Return the workload in the form that can carry a large value, and the variable that then grows."""
    text = request_text(load.send)
    if load.send.program or "$word" in text:
        return load, "word"
    if "$key=$number" not in text:  # any other number may be an amount
        return load, "key"
    find = load.find and _with_word(load.find, r"\$number")
    return replace(load, send=_with_word(load.send, r"\$number"), find=find), "word"


def _with_word(request: RequestTemplate, variable: str) -> RequestTemplate:
    def renamed(text: str) -> str:
        return re.sub(rf"(\$\$)|{variable}", lambda match: match[1] or "$word", text)

    query = request.ask
    query = replace(
        query,
        http=query.http and renamed(query.http),
        sent=tuple(map_strings(query.sent, renamed)),
        params=map_strings(query.params, renamed),
        command=tuple(map(renamed, query.command)),
    )
    value = request.value and replace(request.value, text=renamed(request.value.text))
    return replace(request, ask=query, body=request.body and renamed(request.body), value=value)
