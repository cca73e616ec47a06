"""``seatrial probe`` rejects bad input before it starts anything."""

import pytest

LOCAL = "driver: local, nodes: {count: 2, run: [node]}"
OBSERVED = "observe: {http: /, ports: {api: 80}, facts: {height: height}}"
DEPLOYED = "driver: attach, deploy: {up: ['false'], down: ['false']}, nodes: {count: 1, find: {netns: n1}}"


@pytest.mark.parametrize(
    ("network", "options", "message"),
    [
        (LOCAL, [], "there is nothing to probe"),
        (f"{LOCAL}, {OBSERVED}", ["--node", "n3"], "there is no node 'n3'"),
        (LOCAL + ", observe: {command: [status], facts: {height: height}}", [], "--allow-exec"),
        (f"{DEPLOYED}, {OBSERVED}", [], "--allow-exec"),
    ],
)
def test_invalid_probe_input_exits_with_2_and_a_specific_error(call, folder, network, options, message):
    (folder / "probed.yaml").write_text(f"seatrial: 2\nnetwork: {{{network}}}\n")
    done = call("probe", "probed.yaml", *options)
    assert done.exit_code == 2
    assert message in done.stderr
