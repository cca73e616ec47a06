"""Reading of the kernel's mount table."""

import pytest

from faults.agent.kernel.mounts import Mount, list_mounts, mount_at

pytestmark = pytest.mark.quick


@pytest.mark.parametrize(
    ("written", "point"),
    [("/mnt/données", "/mnt/données"), (r"/mnt/é\040a\134b", "/mnt/é a\\b"), ("/mnt/a\xa0b", "/mnt/a\xa0b")],
)
def test_mount_point_keeps_its_spaces_and_non_ascii_characters(written, point, tmp_path):
    table = tmp_path / "mountinfo"
    table.write_text(f"36 25 7:0 / {written} rw shared:1 - ext4 /dev/loop0 rw,sync\n", encoding="utf-8")
    assert list_mounts(str(table)) == [Mount("/", point, "ext4", ["rw", "sync"])]


def test_mount_lookup_returns_none_for_a_path_that_is_not_a_mount_point(tmp_path):
    assert (mount_at("/proc").file_system, mount_at(str(tmp_path))) == ("proc", None)
