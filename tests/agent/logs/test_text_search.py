"""Text search in plain logs and in container runtime logs."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

import pytest

from faults.agent.logs import text_search as room
from faults.agent.logs.text_search import search_log

pytestmark = pytest.mark.quick
CRI = "2026-01-01T00:00:00.1Z stdout F "


def search(path: Path | str, text: str, start: int = 0) -> dict[str, Any]:
    """Run the search task to completion."""
    task = search_log(str(path), text, start)
    while True:
        try:
            next(task)
        except StopIteration as end:
            return dict(end.value)


@pytest.mark.parametrize("text", ['"up" <now> é', "up"])
@pytest.mark.parametrize("by", ["itself", "docker", "go", "cri"])
def test_text_is_found_in_plain_docker_and_cri_logs(tmp_path: Path, by: str, text: str) -> None:
    message = f"it is {text} at last"
    kept = json.dumps({"log": message + "\n", "stream": "stdout"}, ensure_ascii=False, separators=(",", ":"))
    go = kept.replace("<", "\\u003c").replace(">", "\\u003e")
    line = {"itself": message, "docker": kept, "go": go, "cri": CRI + message}[by]
    log = tmp_path / "log"
    log.write_text(f"first\n{line}\nlast\n")
    assert search(log, text)["found"] is True
    assert search(log, "stdout") == {"found": False, "read": log.stat().st_size, "last": "last"}


def test_search_resumes_at_its_offset_and_includes_an_unterminated_line(tmp_path: Path) -> None:
    log = tmp_path / "log"
    log.write_text("ready\nhalf a li")
    former = search(log, "line")
    assert (former["found"], former["read"]) == (False, len("ready\n"))
    assert search(log, "ready", former["read"])["found"] is False
    assert search(log, "a li", former["read"])["found"] is True
    with log.open("a") as more:
        more.write("ne\n")
    assert search(log, "a line", former["read"])["found"] is True
    log.write_text("ready\n")
    assert search(log, "ready", 400)["found"] is True, "a log that is shorter now is another one"


def test_files_matching_a_glob_are_searched_as_one_log(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(room, "_BLOCK", 7)
    for number in (1, 2, 10):
        (tmp_path / f"{number}.log").write_text(f"start {number} of it\n")
    every = tmp_path / "*.log"
    before = len("start 1 of it\n")
    assert search(every, "start 1 of", before)["found"] is False
    assert search(every, "start 2 of", before)["found"] is True
    assert search(every, "no") == {"found": False, "read": 3 * before + 1, "last": "start 10 of it"}
    assert search(tmp_path / "none", "x", 5) == {"found": False, "read": 0, "last": ""}
