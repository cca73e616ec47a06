"""Every command of the tutorial gives its documented exit code, on the files that the tutorial has shown."""

import re
import shlex
import subprocess

import pytest

from tests.networks.conftest import needs
from tests.system.conftest import COMMAND, ROOT

pytestmark = [
    pytest.mark.system,
    pytest.mark.lab,
    pytest.mark.thirdparty,
    pytest.mark.timeout(1220),
    needs("etcd"),
]
CHAPTERS = re.split(r"^## (?=\d)", (ROOT / "docs/tutorial.md").read_text(), flags=re.M)[1:]


def blocks(chapter, language):
    return re.findall(rf"^```{language}\n(.+?)^```", chapter, re.S | re.M)


@pytest.mark.parametrize("number", range(1, len(CHAPTERS) + 1))
def test_the_commands_of_a_chapter_give_their_documented_exit_codes(number, tmp_path):
    for text in (block for chapter in CHAPTERS[:number] for block in blocks(chapter, "yaml")):
        name, continued = re.match(r"# ([\w.]+)(, continued)?\n", text).groups()
        with (tmp_path / name).open("a" if continued else "w") as file:
            file.write(text)
    lines = "".join(blocks(CHAPTERS[number - 1], "sh")).splitlines()
    assert lines
    for line in lines:
        documented = re.search(r"# exit code (\d)", line)
        command = [*COMMAND, *shlex.split(line, comments=True)[1:]]
        ended = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, timeout=1200)
        assert ended.returncode == (int(documented[1]) if documented else 0), ended.stdout + ended.stderr
