"""A Prometheus server that scrapes metrics endpoints, for tests to query."""

from __future__ import annotations

import json
import shutil
import subprocess
import time
import urllib.error
import urllib.request
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from textwrap import indent
from typing import Any
from urllib.parse import urlencode

import pytest

from tests.builders.alertmanager import free_port

STARTS = 503
Ask = Callable[..., list[dict[str, Any]]]


@contextmanager
def prometheus(folder: Path, target: int, rules: str = "") -> Iterator[Ask]:
    """Start a Prometheus that scrapes a port, and evaluates ``rules`` (a YAML list), every second.

    Yield a function for instant queries or, with ``past_s`` and ``step_s``, range queries.
    """
    if not shutil.which("prometheus"):
        pytest.skip("prometheus is missing (Debian: prometheus)")
    port = free_port()
    (folder / "rules.yml").write_text(f"groups:\n- name: seatrial\n  rules:\n{indent(rules, '  ')}")
    (folder / "prometheus.yml").write_text(
        "global: {scrape_interval: 1s, evaluation_interval: 1s}\nrule_files: [rules.yml]\n"
        f"scrape_configs: [{{job_name: seatrial, static_configs: [{{targets: ['127.0.0.1:{target}']}}]}}]\n"
    )
    command = [
        "prometheus", f"--config.file={folder}/prometheus.yml", f"--storage.tsdb.path={folder}/data",
        f"--web.listen-address=127.0.0.1:{port}",
    ]  # fmt: skip

    def run_query(query: str, *, past_s: float = 0, step_s: float = 0) -> list[dict[str, Any]]:
        now = time.clock_gettime(time.CLOCK_REALTIME)
        times = {"start": now - past_s, "end": now, "step": step_s} if past_s else {}
        query_string = urlencode({"query": query, **times})
        try:
            with urllib.request.urlopen(
                f"http://127.0.0.1:{port}/api/v1/query{'_range' * bool(past_s)}?{query_string}"
            ) as got:
                return list(json.load(got)["data"]["result"])
        except urllib.error.HTTPError as error:
            if error.code != STARTS:
                raise AssertionError(f"{query}: {error.read().decode()}") from None
        except OSError:
            pass
        return []

    with (folder / "log").open("w") as log, subprocess.Popen(command, stdout=log, stderr=log) as process:
        try:
            yield run_query
        finally:
            process.terminate()
