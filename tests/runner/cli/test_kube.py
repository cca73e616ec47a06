"""``seatrial kube`` and ``run --dry-run``; tests/cluster covers a real cluster."""

import io
import json
import tarfile

import yaml

from runner.cli import kube
from runner.networks.kubernetes import rbac
from runner.networks.kubernetes.job import JobEnded
from tests.runner.cli.valid_scenario import GOOD


def test_rbac_command_prints_one_role_per_namespace_without_wildcards(call):
    done = call("kube", "plan-rights", "--namespace", "one", "--namespace", "two", "--agents", "chaos")
    manifests = list(yaml.safe_load_all(done.stdout))
    locations = [(o["kind"], o["metadata"].get("namespace", o["metadata"]["name"])) for o in manifests]
    roles = [where for kind, where in locations if kind == "Role"]
    assert (done.exit_code, roles) == (0, ["chaos", "one", "two"])
    assert locations[:2] == [("Namespace", "chaos"), ("ServiceAccount", "chaos")]
    rules = [rule for o in manifests if o["kind"].endswith("Role") for rule in o["rules"]]
    assert not any("*" in rule[key] for rule in rules for key in ("apiGroups", "resources", "verbs"))


def test_namespace_shared_by_network_and_agents_gets_one_combined_role():
    (role,) = (o for o in rbac.manifests(["net"], "net") if o["kind"] == "Role")
    assert {"jobs", "leases"} <= {name for rule in role["rules"] for name in rule["resources"]}


def test_listing_events_is_granted_but_not_required():
    (role,) = (
        o for o in rbac.manifests(["net"]) if o["kind"] == "Role" and o["metadata"]["namespace"] == "net"
    )
    assert {"apiGroups": [""], "resources": ["events"], "verbs": ["list"]} in role["rules"]
    assert "events" not in [permission.kind.plural for permission in rbac.IN_NETWORK]


def test_chaos_mesh_permissions_are_granted_only_if_chaos_mesh_injects_the_faults():
    def resources(mechanism):
        manifests = rbac.manifests(["net"], mechanism=mechanism)
        return {name for o in manifests for rule in o.get("rules", ()) for name in rule["resources"]}

    assert resources("chaos-mesh") - resources(None) == {"networkchaos"}


def test_cluster_wide_write_permissions_are_requested_only_with_the_deploy_option(call):
    def verbs(*options):
        manifests = yaml.safe_load_all(call("kube", "plan-rights", *options).stdout)
        return {
            v for o in manifests if o["kind"] == "ClusterRole" for rule in o["rules"] for v in rule["verbs"]
        }

    assert verbs("--namespace", "one") == {"list"}
    assert verbs("--deploy") >= {"create", "delete"}
    assert call("kube", "plan-rights").exit_code == 2


def test_no_cluster_wide_binding_gives_access_to_secrets_or_containers():
    manifests = rbac.manifests([], deploy=True)
    bound = {o["roleRef"]["name"] for o in manifests if o["kind"] == "ClusterRoleBinding"}
    roles = [o for o in manifests if o["kind"] == "ClusterRole" and o["metadata"]["name"] in bound]
    granted = {(rule["resources"][0], verb) for o in roles for rule in o["rules"] for verb in rule["verbs"]}
    assert {verb for name, verb in granted if name.startswith(("secrets", "pods", "jobs"))} == {"watch"}


def test_keep_failed_option_is_rejected_together_with_in_cluster(call, folder):
    for command in ("run", "gate"):
        done = call(command, "good.yaml", "--in-cluster", "--keep-failed")
        assert (done.exit_code, "--keep-failed" in done.stderr) == (2, True)


def test_dry_run_prints_the_targets_and_creates_no_files(call, folder):
    before = sorted(folder.iterdir())
    done = call("run", "good.yaml", "--dry-run", "--seed", 3)
    assert done.exit_code == 0
    assert "faults and targets" in done.stdout
    assert "only the node processes" in done.stdout
    assert sorted(folder.iterdir()) == before


def test_doctor_network_option_requires_a_driver(call):
    assert call("doctor", "--network", "x.yaml").exit_code == 2


def test_in_cluster_job_that_never_starts_is_deleted(monkeypatch, call):
    deleted = []

    class Stuck:
        name, namespace = "run-1", "seatrial"

        def wait(self):
            raise JobEnded("seatrial/run-1 does not run: ImagePullBackOff of nowhere/none")

        def delete(self):
            deleted.append(self.name)

    monkeypatch.setattr(kube, "_job", lambda *_: Stuck())
    done = call("kube", "follow", "run-1", "--context", "x")
    assert (done.exit_code, deleted) == (4, ["run-1"])


def test_following_a_job_writes_an_evidence_manifest_only_if_requested(monkeypatch, call, folder):
    class Ended:
        """A finished job whose run folder has one file."""

        name, namespace = "run-1", "seatrial"

        def wait(self):
            pass

        def lines(self, words):
            return []

        def run_command(self, words):
            return packed() if words[-1] == "take" else GOOD.encode()

    def packed():
        result = io.BytesIO()
        with tarfile.open(fileobj=result, mode="w") as tar:
            verdict = json.dumps({"run": "r", "verdict": "held", "exit_code": 0})
            for name, text in (("code", "0"), ("said", ""), ("runs/r/verdict.json", verdict)):
                member = tarfile.TarInfo(name)
                member.size = len(text)
                tar.addfile(member, io.BytesIO(text.encode()))
        return result.getvalue()

    monkeypatch.setattr(kube, "_job", lambda *_: Ended())
    assert call("kube", "follow", "run-1", "--context", "x", "--json").exit_code == 0
    assert not (folder / "runs/r/evidence.json").exists()
    assert call("kube", "follow", "run-1", "--context", "x", "--json", "--evidence").exit_code == 0
    assert (folder / "runs/r-2/evidence.json").exists()
