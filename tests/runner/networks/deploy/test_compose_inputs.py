"""The files and variables that count as inputs of a Compose deployment."""

import os

import pytest

from runner.networks.deploy.compose_inputs import inputs_of, resolved_inputs, variables_of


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
def test_inputs_include_the_files_that_compose_reads(tmp_path, text, expected):
    (tmp_path / "sub").mkdir()
    more = "include: [more.yaml]\nconfigs: {c: {file: b}}"
    for name, content in {"compose.yaml": text, "a": "", "sub/b": "", "sub/more.yaml": more}.items():
        (tmp_path / name).write_text(content)
    found = inputs_of([str(tmp_path / "compose.yaml")])
    assert [os.path.relpath(path, tmp_path) for path in found] == [".env", *expected]


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("services: {n: {image: 'n:${A:-${B}}', labels: [$C, $$D, $$$E]}}  # $F", "A B C E"),
        ("services: {n: {environment: [A, B=1, C=]}}", "A"),
        ("services: {n: {environment: {A: null, B: C, D: ''}, build: {args: [E]}}}", "A E"),
        ("x-env: &env {A: null}\nservices: {n: {environment: {<<: *env}}}", "A"),
        ("services: {n: {env_file: node.env, volumes: ['./start.sh:/start.sh']}}", "BARE IN_VALUE"),
        ("include: [more.yaml]", "INCLUDED"),
        ("configs: {c: {environment: A}}\nsecrets: {s: {environment: B}}", "A"),
        ("volumes: &loop [*loop]", ""),
        ("services: [", ""),
    ],
)
def test_variables_referenced_by_compose_and_env_files_are_collected(tmp_path, text, expected):
    files = {
        "compose.yaml": text,
        "more.yaml": "include: [more.yaml]\nservices: {m: {image: $INCLUDED}}",
        "node.env": "# $COMMENT\nBARE\nFIXED=${IN_VALUE}\n",
        "start.sh": "echo $HOME",
    }
    for name, content in files.items():
        (tmp_path / name).write_text(content)
    found = variables_of([str(tmp_path / "compose.yaml")])
    assert sorted(name for name in found if not name.startswith("COMPOSE_")) == expected.split()


def test_resolved_inputs_exclude_the_project_folder_host_paths_and_secrets(tmp_path):
    for name in ("project/build", "keys$"):
        (tmp_path / name).mkdir(parents=True)
    for name in ("node.env", "node.toml", "secret"):
        (tmp_path / name).touch()
    sources = ["project/build", "keys$$", "project", ".", "missing", "/proc/self", "/var/log", "/tmp"]
    service = {
        "volumes": [{"type": "bind", "source": str(tmp_path / one)} for one in sources],
        "env_file": [{"path": str(tmp_path / "node.env")}],
    }
    model = {
        "services": {"node": service},
        "configs": {"file": {"file": str(tmp_path / "node.toml")}, "inline": {"content": "a"}},
        "secrets": {"key": {"file": str(tmp_path / "secret")}},
    }
    found = resolved_inputs(model, str(tmp_path / "project"))
    assert [os.path.relpath(one, tmp_path) for one in found] == [
        "keys$",
        "node.env",
        "node.toml",
        "project/build",
    ]
