"""A real node's panic reaches the terminal and the report."""

import pytest

from tests.builders import mock_node
from tests.runner.reports.test_html_report import data_of
from tests.system.conftest import seatrial

pytestmark = [pytest.mark.system, pytest.mark.lab]

PANIC = "panic: the database is corrupt"
NODE = f"""\
if [ -e "$1/started" ]; then echo '{PANIC}'; exit 2; fi
touch "$1/started"
shift
exec "$@"
"""
REST = """  observe: {http: /status, facts: {height: height}}
timeline: [{at: 1s, for: 1s, kill: n2, name: crash}]
expect: [{always: no_crash}, {after: crash, within: 6s, that: up}]
"""


def test_a_panic_is_quoted_in_the_output_and_timestamped_in_the_report(scenario, tmp_path):
    (script := tmp_path / "node.sh").write_text(NODE)
    network = mock_node.nodes().replace('"python3"', f'"sh", "{script}", "$data", "python3"')
    ended = seatrial(
        "run", str(scenario(REST, network=network)), "--out", str(tmp_path / "out"), within_s=240
    )
    assert ended.code == 1, str(ended)
    assert f"(exit code 2): {PANIC}" in " ".join(ended.out.split())
    logs = data_of(next(tmp_path.rglob("report.html")).read_text())["logs"]
    assert [line[1] for line in logs["lines"] if line[4] == PANIC] == ["n2"]
    assert not logs["estimated"]
