"""``check`` refuses an entry of ``files`` whose template does not exist."""

import pytest

from runner.scenario import load


@pytest.mark.parametrize(
    ("source", "setup", "problems"),
    [
        ("n1.conf", "", 0),
        ("'port=8000'", "", 1),
        ("$name.conf", "", 1),
        ("$run/made.conf", "", 0),
        ("made.conf", ", setup: {run: [touch, made.conf]}", 0),
    ],
)
def test_missing_template_file_is_rejected(tmp_path, source, setup, problems):
    (tmp_path / "n1.conf").touch()
    (tmp_path / "s.yaml").write_text(f"""
seatrial: 2
network: {{driver: local, nodes: {{count: 2, run: [node], files: {{node.conf: {source}}}}}{setup}}}
timeline: [{{at: 0s, for: 1s, pause: n2}}]
expect: [{{always: no_crash}}]
""")
    assert len(load(tmp_path / "s.yaml").problems) == problems
