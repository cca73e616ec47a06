"""``seatrial init --from`` copies examples that work outside the checkout."""

import json
import os
import re

import pytest

from runner.scenario.files import bundled_examples

pytestmark = pytest.mark.long


@pytest.mark.sampled(3)
@pytest.mark.parametrize("name", bundled_examples.names())
def test_every_copied_example_passes_the_check_command(call, folder, name):
    assert call("init", "--from", name).exit_code == 0
    files = [row["file"] for row in json.loads(call("list", "scenarios", "--json").stdout)["scenarios"]]
    own = [file for file in files if file.startswith(f"scenarios/{name}/")]
    checked = call("check", *(own or files))
    assert checked.exit_code == 0, checked.stderr


@pytest.mark.parametrize("name", bundled_examples.names())
def test_a_copied_example_includes_the_files_that_it_uses_from_other_examples(tmp_path, name):
    copied = [file for file in bundled_examples.copy(name, tmp_path) if file.suffix == ".yaml"]
    assert copied
    used = [file.parent / path for file in copied for path in re.findall(r"\.\./[\w./-]+", file.read_text())]
    assert [path for path in used if not path.exists()] == []


def test_init_preserves_the_executable_bit_of_copied_scripts(call, folder):
    call("init", "--from", "attach", "chaos")
    assert os.access(folder / "chaos/attach/network.sh", os.X_OK)
    assert not os.access(folder / "chaos/attach/split.yaml", os.X_OK)


def test_edited_files_are_never_overwritten(call, folder):
    call("init", "--from", "devnet")
    assert "0 new files" in call("init", "--from", "devnet").stdout
    edited, removed = folder / "scenarios/devnet/halves.yaml", folder / "scenarios/devnet/alone.yaml"
    edited.write_text("mine")
    removed.unlink()
    refused = call("init", "--from", "devnet")
    assert refused.exit_code == 2
    assert "halves.yaml already exists and differs" in refused.stderr
    assert not removed.exists()
    assert call("init", "--from", "gates").exit_code == 0
    assert edited.read_text() == "mine"


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        (["etdc"], "did you mean 'etcd'"),
        (["../runner"], "unknown example"),
        ([""], "unknown example"),
        (["etcd", "-"], "name a folder"),
        (["etcd", "file"], "Not a directory"),
    ],
)
def test_invalid_arguments_exit_with_2_and_a_specific_error(call, folder, arguments, message):
    (folder / "file").touch()
    done = call("init", "--from", *arguments)
    assert done.exit_code == 2
    assert message in done.stderr


def test_error_for_a_missing_example_file_suggests_the_init_command_that_copies_the_example(call, folder):
    assert "seatrial init --from devnet" in call("check", "scenarios/devnet/halves.yaml").stderr
    assert "seatrial init --from local" in call("check", "scenarios/halves.yaml").stderr
    assert "--from" not in call("check", "scenarios/devnet/mine.yaml").stderr
