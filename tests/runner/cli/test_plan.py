"""``seatrial plan``: output, seeds and warnings."""

import json

import pytest


def test_plan_command_prints_a_command_to_reproduce_the_plan_if_the_seed_is_random(call, folder):
    for command in (["plan"], ["run", "--dry-run"]):
        output = call(*command, "good.yaml").stdout
        seed = output.partition("seed ")[2].split()[0]
        assert f"to run this plan: seatrial run good.yaml --seed {seed}" in output
        assert "to run this plan" not in call(*command, "good.yaml", "--seed", 3).stdout
    (folder / "good.yaml").write_text("seed: 4\n" + (folder / "good.yaml").read_text())
    assert "to run this plan" not in call("plan", "good.yaml").stdout


def test_plan_warns_about_a_missing_cgroup_controller(call, folder, monkeypatch):
    text = (folder / "good.yaml").read_text().replace("partition: halves", "starve: {of: n1, cpu: 20%}")
    (folder / "tight.yaml").write_text(text)
    monkeypatch.setattr("faults.agent.conditions.limits.cgroups.find", list)
    output = " ".join(call("plan", "tight.yaml").stdout.split())
    assert "split: this machine cannot inject the fault: this machine has no cgroup controller cpu" in output


@pytest.mark.parametrize(
    ("fault", "warning"),
    [
        ("power_loss: n1", "simulate power loss: loop_device: not running as root"),
        ("crash_point: {of: n1, log: saved, then: power_loss}", "simulate power loss"),
        ("fsync: {of: n1, fail: true}", "intercept fsync and rename: seccomp: riscv64 is not supported"),
        ("crash_point: {of: n1, log: saved, then: pause}", None),
    ],
)
def test_a_plan_warns_of_storage_faults_that_cannot_run_here(call, folder, monkeypatch, fault, warning):
    (folder / "disk.yaml").write_text(
        "seatrial: 2\nname: disk\nnetwork: {driver: local, nodes: {count: 4, run: [sleep, '100']}}\n"
        f"timeline: [{{at: 1s, for: 5s, name: disk, {fault}}}]\nexpect: [{{always: no_crash}}]\n"
    )
    monkeypatch.setattr("os.geteuid", lambda: 1000)
    monkeypatch.setattr("faults.agent.kernel.seccomp._MACHINE", "riscv64")
    done = call("plan", "disk.yaml")
    assert done.exit_code == 0, done.output
    text = " ".join(done.stdout.split())
    assert f"disk: this machine cannot {warning}" in text if warning else "machine cannot" not in text


def test_plan_is_reproducible_and_supports_text_svg_and_json(call, folder):
    done = call("plan", "good.yaml", "--seed", 3, "--svg", "plan.svg")
    assert done.exit_code == 0
    assert "seed 3" in done.stdout
    assert "split" in done.stdout
    assert (folder / "plan.svg").read_text().startswith("<svg")
    again = call("plan", "good.yaml", "--seed", 3).stdout
    assert again == done.stdout
    assert json.loads(call("plan", "good.yaml", "--seed", 3, "--json").stdout)["seed"] == 3


def test_advised_command_has_no_secret_from_a_mapping_in_set(call, folder):
    (folder / "own.yaml").write_text(
        "seatrial: 2\nnetwork: {driver: local, nodes: {count: 1, run: [sleep, 9]}}\n"
        "timeline: [{for: 1s, pause: n1}]\n"
    )
    done = call("plan", "own.yaml", "--set", "network.nodes.env={DB_PASSWORD: q7Xz2wLm9Pk4Rt}")
    assert done.exit_code == 0
    assert "q7Xz2wLm9Pk4Rt" not in done.output
    assert "SEATRIAL_SECRET_NODES_ENV_DB_PASSWORD" in done.stdout
