"""The files that count as inputs of a Compose deployment."""

import os

import pytest

from runner.networks.deploy.compose_inputs import inputs_of


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("services: {n: {volumes: ['./a:/etc/a:ro']}}", ["a"]),
        ("services: {n: {volumes: !override [{type: bind, source: ./sub, target: /x}]}}", ["sub"]),
        ("services: {n: {env_file: a}}", ["a"]),
        ("include: [sub/more.yaml]", ["sub/b", "sub/more.yaml"]),
        ("services: {n: {volumes: ['a:/named', '.:/src:ro', '/etc:/etc']}}\nsecrets: {s: {file: a}}", []),
        ("volumes: &loop [*loop]", []),
        ("services: [", []),
    ],
)
def test_inputs(tmp_path, text, expected):
    (tmp_path / "sub").mkdir()
    more = "include: [more.yaml]\nconfigs: {c: {file: b}}"
    for name, content in {"compose.yaml": text, "a": "", "sub/b": "", "sub/more.yaml": more}.items():
        (tmp_path / name).write_text(content)
    found = inputs_of([str(tmp_path / "compose.yaml")])
    assert [os.path.relpath(path, tmp_path) for path in found] == [".env", *expected]
