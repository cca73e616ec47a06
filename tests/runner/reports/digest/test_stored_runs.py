"""The printed verdicts of real runs: the shipped scenarios that hold, and the planted bugs.

``runs.tar.xz`` has ``held/NAME/verdict.json``, and the journal, scenario and logs in ``bugs/NAME``. The bugs
are judged again. After an intended change, review the output of ``pytest --snapshot-update``.
"""

import tarfile
from pathlib import Path

import pytest

from runner.judge.judge import judge
from runner.records.journal import Reader
from runner.records.verdict_file import read_verdict
from runner.reports.digest.violation import distinct_violations, failing_nodes
from runner.reports.run_summary import summary
from runner.scenario import load

ARCHIVE = Path(__file__).with_name("runs.tar.xz")
BUGS = sorted(
    file.stem.replace("_", "-") for file in Path(__file__).parents[4].glob("runner/devnet/bugs/[a-z]*.py")
)


@pytest.fixture(scope="module")
def runs(tmp_path_factory):
    folder = tmp_path_factory.mktemp("runs")
    with tarfile.open(ARCHIVE) as archive:
        archive.extractall(folder)
    return folder


def printed(verdict, run, max_lines):
    (run / "report.html").touch()
    text = summary(verdict, directory=str(run), width=80).replace(str(run), "RUN")
    assert len(text.splitlines()) <= max_lines, text
    assert max(map(len, text.splitlines())) <= 80, text
    return text


@pytest.mark.long
def test_a_pass_has_at_most_12_lines(runs, snapshot):
    texts = [printed(read_verdict(run), run, 12) for run in sorted(runs.glob("held/*"))]
    assert "\n".join(texts) == snapshot


@pytest.mark.long
@pytest.mark.parametrize("bug", BUGS)
def test_a_planted_bug_has_at_most_20_lines_with_the_failing_nodes(bug, runs, snapshot):
    run = runs / "bugs" / bug
    scenario = load((run / "scenario.yaml").read_text(), file="scenario.yaml").scenario
    verdict = judge(scenario, Reader(run / "journal.jsonl")).to_json()
    assert verdict["verdict"] == "violated"
    assert failing_nodes(distinct_violations(verdict)[0][0])
    assert printed(verdict, run, 20) == snapshot
