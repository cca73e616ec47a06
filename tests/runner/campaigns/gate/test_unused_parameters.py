"""A gate must not report a parameter as tested if nothing used it."""

import pytest

from runner.campaigns.gate.gate_file import read_gate

NETWORK = "{driver: local, nodes: {count: %s, use: devnet}}"


@pytest.mark.parametrize(
    ("entry", "refused"),
    [("", False), (", network: fixed.yaml", True), (", set: {network.nodes.count: 4}", True)],
)
def test_parameter_is_refused_if_the_gate_replaces_its_only_use(tmp_path, entry, refused):
    (tmp_path / "fixed.yaml").write_text(NETWORK % 4)
    (tmp_path / "s.yaml").write_text(
        "seatrial: 2\nabout: $size nodes\n"
        f"parameters: {{size: 4}}\nnetwork: {NETWORK % '$size'}\ntimeline: [{{restart: n1}}]"
    )
    (tmp_path / "g.yaml").write_text(f"seatrial: 2\ngate: g\nscenarios: [{{file: s.yaml{entry}}}]")
    problems = read_gate(tmp_path / "g.yaml", params={"size": "7"}).problems
    assert [problem.file for problem in problems] == ["--param size"] * refused
