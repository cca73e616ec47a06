"""Isolation of Compose projects, and wipes of storage that containers share."""

import pytest

from runner.networks.base import Missing, NetworkError
from runner.networks.deploy.compose_model import isolate
from runner.networks.deploy.compose_storage import ComposeStorage
from runner.networks.docker.engine import Container, DockerEngine, Mount


def model(**service):
    volumes = {"live": {"name": "live", "external": True}, "nfs": {"driver_opts": {"device": ":/export"}}}
    networks = {"default": {}, "live": {"external": True}}
    return {"name": "mine", "services": {"a": service}, "volumes": volumes, "networks": networks}


@pytest.mark.parametrize(
    "service",
    [
        {"network_mode": "host"},
        {"networks": {"live": None}},
        {"volumes_from": ["container:live"]},
        {"volumes": [{"type": "volume", "source": "live"}]},
        {"volumes": [{"type": "volume", "source": "nfs"}]},
    ],
)
def test_shared_resources_are_rejected(service):
    with pytest.raises(Missing, match="would not be isolated"):
        isolate(model(**service), "trial")


def test_a_read_only_external_volume_is_not_labelled():
    isolated = isolate(model(volumes=[{"type": "volume", "source": "live", "read_only": True}]), "trial")
    assert isolated["volumes"]["live"] == {"name": "live", "external": True}


def test_a_built_service_keeps_its_image_and_host_name():
    written = model(build={"context": "."}, container_name="node0", networks={"default": None})
    service = isolate(written, "trial")["services"]["a"]
    assert (service["image"], service["container_name"]) == ("mine-a", "trial-node0")
    assert service["networks"]["default"]["aliases"] == ["node0"]


@pytest.mark.parametrize(("others", "wiped", "files"), [(0, True, {"key"}), (1, None, {"key", "chain"})])
def test_a_wipe_restores_a_bind_mount_unless_it_is_shared(tmp_path, others, wiped, files):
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


def test_a_mount_that_was_not_copied_leaves_a_wipe_unverified(tmp_path):
    node = Container("", "a", {}, "exited", mounts=(Mount(str(tmp_path), "/data", "", True),))
    assert ComposeStorage(DockerEngine(), tmp_path / "run").wipe(node, []).wiped is None


def test_the_run_directory_is_not_copied_into_itself(tmp_path):
    storage = ComposeStorage(DockerEngine(), tmp_path / "run")
    with pytest.raises(NetworkError, match="contains the run directory"):
        storage.copy_bind_mounts(model(volumes=[{"type": "bind", "source": str(tmp_path)}]))
