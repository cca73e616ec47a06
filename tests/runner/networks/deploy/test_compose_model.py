"""Isolation of Compose projects, and wipes of storage that containers share."""

import os
from operator import attrgetter

import pytest

from runner.networks.base import Missing
from runner.networks.deploy.compose_model import (
    exclusive_resources,
    host_path,
    images,
    isolate,
    sidecars,
    single_container,
    tasks,
)
from runner.networks.deploy.compose_storage import ComposeStorage, MountCopies
from runner.networks.docker.engine import Container, DockerEngine, Mount


def model(**service):
    volumes = {"live": {"name": "live", "external": True}, "nfs": {"driver_opts": {"device": ":/export"}}}
    networks = {"default": {}, "live": {"external": True}}
    return {"name": "mine", "services": {"a": service}, "volumes": volumes, "networks": networks}


@pytest.mark.parametrize(
    "service",
    [
        {"network_mode": "host"},
        {"provider": {"type": "cloud"}},
        {"networks": {"live": None}},
        {"volumes_from": ["container:live"]},
        {"volumes": [{"type": "volume", "source": "live"}]},
        {"volumes": [{"type": "volume", "source": "nfs"}]},
    ],
)
def test_service_that_shares_resources_outside_its_deployment_is_rejected(service):
    with pytest.raises(Missing, match="would not be isolated"):
        isolate(model(**service), "trial")


def test_project_isolation_leaves_a_read_only_external_volume_unchanged():
    isolated = isolate(model(volumes=[{"type": "volume", "source": "live", "read_only": True}]), "trial")
    assert isolated["volumes"]["live"] == {"name": "live", "external": True}


def test_project_isolation_keeps_the_image_and_host_name_of_a_built_service():
    written = model(build={"context": "."}, container_name="node0", networks={"default": None})
    service = isolate(written, "trial")["services"]["a"]
    assert (service["image"], service["container_name"]) == ("mine-a", "trial-node0")
    assert service["networks"]["default"]["aliases"] == ["node0"]


@pytest.mark.parametrize(("others", "wiped", "files"), [(0, True, {"key"}), (1, None, {"key", "chain"})])
def test_wipe_resets_a_bind_mount_to_its_original_files_unless_another_container_shares_it(
    tmp_path, others, wiped, files
):
    (tmp_path / "home").mkdir()
    (tmp_path / "home/key").touch()
    mount = {"type": "bind", "source": str(tmp_path / "home")}
    storage = ComposeStorage(DockerEngine(), tmp_path / "run")
    storage.copy_bind_mounts(model(volumes=[mount]))
    copy = tmp_path / mount["source"]
    (copy / "chain").touch()
    node = Container("", "a", {}, "exited", mounts=(Mount(str(copy), "/home", "", True),))
    assert storage.wipe(node, [node] * others).wiped is wiped
    assert {file.name for file in copy.iterdir()} == files


def test_wipe_is_unverified_if_a_bind_mount_was_not_copied(tmp_path):
    node = Container("", "a", {}, "exited", mounts=(Mount(str(tmp_path), "/data", "", True),))
    assert ComposeStorage(DockerEngine(), tmp_path / "run").wipe(node, []).wiped is None


def test_copy_of_the_project_folder_excludes_the_run_directory_and_other_copies(tmp_path):
    for folder in ("runs/this", "state", "config"):
        (tmp_path / folder).mkdir(parents=True)
    copies = MountCopies(DockerEngine(), tmp_path / "state/trial.mounts")
    storage = ComposeStorage(DockerEngine(), tmp_path / "runs/this", copies=copies)
    storage.copy_bind_mounts(model(volumes=[{"type": "bind", "source": str(tmp_path)}]))
    assert sorted(one.name for one in copies.of(tmp_path).rglob("*")) == ["config", "runs"]
    assert copies.folder.stat().st_mode & 0o077 == 0
    copies.remove()
    assert list((tmp_path / "state").iterdir()) == []


def test_symlinked_bind_mount_resolves_to_the_copy_not_the_original(tmp_path):
    for folder in ("home", "chain$"):
        (tmp_path / folder).mkdir()
    (tmp_path / "home/db").symlink_to(tmp_path / "chain$")
    mounts = [{"type": "bind", "source": str(tmp_path / one)} for one in ("home", "home/db", "chain$$")]
    ComposeStorage(DockerEngine(), tmp_path / "run").copy_bind_mounts(model(volumes=mounts))
    assert mounts[1]["source"] == mounts[2]["source"]
    assert all(host_path(one).resolve(strict=True).is_relative_to(tmp_path / "run") for one in mounts)


@pytest.mark.root
@pytest.mark.parametrize("mounted", ["home", "home/tool"])
def test_bind_mount_copies_keep_owners_and_modes(tmp_path, mounted):
    (tmp_path / "home").mkdir(0o710)
    (tmp_path / "home/tool").touch()
    (tmp_path / "home/link").symlink_to("tool")
    for name in ("home", "home/tool", "home/link"):
        os.chown(tmp_path / name, 1234, 4321, follow_symlinks=False)
    (tmp_path / "home/tool").chmod(0o4750)
    copies, source = MountCopies(DockerEngine(), tmp_path / "trial.mounts"), tmp_path / mounted
    copies.copy(source, [])
    metadata = attrgetter("st_uid", "st_gid", "st_mode")
    for original in (source, *source.glob("*")):
        assert metadata(copies.of(original).lstat()) == metadata(original.lstat())


@pytest.mark.parametrize(
    ("network", "service", "count"),
    [
        ({"ipam": {"config": [{"subnet": "10.9.0.0/24"}]}}, {}, 1),
        ({"driver_opts": {"com.docker.network.bridge.name": "chain0"}}, {}, 1),
        ({"driver": "macvlan", "driver_opts": {"parent": "eth0"}}, {}, 1),
        ({}, {"ipc": "host"}, 1),
        ({}, {"volumes": [{"type": "bind", "source": "/dev/shm/chain"}]}, 1),
        ({"ipam": {}}, {"volumes": [{"type": "bind", "source": "/etc/localtime"}]}, 0),
        ({}, {"volumes": [{"type": "bind", "source": "/var/run/docker.sock"}]}, 0),
    ],
)
def test_fixed_subnets_host_interfaces_and_host_ipc_count_as_exclusive_resources(network, service, count):
    assert len(list(exclusive_resources({**model(**service), "networks": {"default": network}}))) == count


def test_sidecar_is_attached_to_the_first_replica_when_replicas_become_separate_services():
    written = model(image="old", deploy={"replicas": 2}, pre_start=[{"image": "old"}, {"image": "tools"}])
    written["services"]["proxy"] = {"network_mode": "service:a", "depends_on": {"a": {}}}
    written["services"]["tap"] = {"pid": "service:proxy"}
    assert sidecars(written, {"a"}) == {"proxy", "tap"}
    first, second = (single_container(written, "a", f"p-a-{n}", "new", {})["services"] for n in (1, 2))
    assert first["proxy"] == {"network_mode": "service:p-a-1", "depends_on": {"p-a-1": {}}}
    assert second["proxy"] == written["services"]["proxy"]
    assert images(second["p-a-2"]) == ["new", "new", "tools"]


@pytest.mark.parametrize(
    ("service", "other", "is_task"),
    [
        ({}, {}, False),
        ({"restart": "on-failure:3"}, {}, False),
        ({"healthcheck": {"disable": True}}, {}, False),
        ({"restart": "no"}, {}, True),
        ({"deploy": {"restart_policy": {"condition": "none"}}}, {}, True),
        ({"expose": ["80"]}, {"depends_on": {"a": {"condition": "service_completed_successfully"}}}, True),
        ({"restart": "always"}, {}, None),
        ({"restart": "no", "ports": [{"target": 80}]}, {}, None),
        ({"healthcheck": {"test": ["CMD", "true"]}}, {}, None),
        ({}, {"network_mode": "service:a"}, None),
    ],
)
def test_service_is_a_task_if_its_completion_is_awaited_or_it_has_no_ports_and_never_restarts(
    service, other, is_task
):
    assert tasks({"services": {"a": service, "b": other}}).get("a") is is_task


def test_replica_host_names_are_rewritten_to_the_isolated_project_name():
    peers = {"PEERS": "mine-a-1:80,http://mine-a-2", "OTHER": "not-mine-a-1 mine-a-data"}
    written = model(scale=2, environment=peers, command=["ping", "mine-a-$$i"])
    service = isolate(written, "trial")["services"]["a"]
    assert service["environment"] == {**peers, "PEERS": "trial-a-1:80,http://trial-a-2"}
    assert service["command"] == ["ping", "trial-a-$$i"]


@pytest.mark.parametrize(
    ("source", "is_copied"),
    [
        ("/etc/seatrial-test-chain", True),
        ("/etc/localtime", False),
        ("/etc/ssl/certs", False),
        ("/etc", False),
    ],
)
def test_trials_get_their_own_copy_of_a_writable_mount_below_etc_unless_it_is_a_host_setting(
    tmp_path, source, is_copied
):
    mount = {"type": "bind", "source": source}
    ComposeStorage(DockerEngine(), tmp_path / "run").copy_bind_mounts(model(volumes=[mount]))
    assert host_path(mount).is_relative_to(tmp_path) == is_copied
