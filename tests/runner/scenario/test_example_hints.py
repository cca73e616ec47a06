"""Every example in an error message is accepted in place of the mistake."""

import ast
import json
import re
from pathlib import Path

import pytest

from runner.scenario import load

ROOT = Path(__file__).parents[3]
SOURCES = [
    path
    for path in sorted([*ROOT.glob("runner/scenario/**/*.py"), *ROOT.glob("faults/*.py")])
    if path.parent.name not in ("reference", "standard") and path.stem != "starter_template"
]
NETWORK = (
    "{driver: local, units: {epoch: 4 layers}, operations: {add: {command: [a]}, drop: {command: [a]}}, "
    "nodes: {count: 9, use: devnet, zones: {eu: 4, us: 5}, versions: {v2: {}}}}"
)
SERVER = {
    "address": "hcloud_server.a",
    "mode": "managed",
    "type": "hcloud_server",
    "name": "a",
    "values": {"name": "testnet-1", "ipv4_address": "192.0.2.1"},
}
FILES = {
    "network.yaml": NETWORK,
    "compose.yaml": "services: {a: {image: a}}",
    "no-edge.txt": "source,target\nn1,n2\nn3\n",
    "edges.txt": "n1 n2\nn2 n3\nn3 n4\n",
    "state.json": json.dumps({"format_version": "1.0", "values": {"root_module": {"resources": [SERVER]}}}),
}
CHOICE = re.compile("«(.*?)»")
FIELD = "§"
EXAMPLE = re.compile(
    r"\b(such as|as in|for example|did you mean) |\bwrite .*[\d$§/'\[{]|[{'][\w§]+: |\w: [\[{]"
    r"|\b(add|set|use|write) \w+: "
)
NOT_APPLIED = {
    # These quote the mistake, or name keys, and show no example.
    "'join: §' comes",
    "'by: §' ranks",
    "remove 'by: stake'",
    "remove 'use: §'",
    "('for: rest')",
    "with 'for: rest'",
    "has 'for: rest'",
    "cannot name a call",
    "'within: §' leaves",
    "'always' takes no",
    "takes a mapping of its fields",
    "as in SIF",
    "as the short form",
    # These are shown only by a plan or a run.
    "as a number and as a version",
    "add 'thousands: [§]'",
    "has no edges to select",
    "nodes would join",
    # These ask for a change outside the scenario, or for another network.
    "write PATH=VALUE",
    "VERTEX: NEIGHBOURS",
    "'twins' needs 'driver: local'",
    "this needs 'driver: local'",
    "it needs 'driver: local'",
    "given a data folder",
    "with 'save: §'",
    # A warning, and a message that another one replaces.
    "warning: 'count' is",
    ": write {not: PATH}",
}


def cases():
    for line in Path(__file__).with_name("example_hints.txt").read_text().splitlines():
        if line.startswith("= "):
            scenario = line[2:]
        elif line and not line.startswith("#"):
            yield scenario.replace("@", line)


def messages(case, choice, folder):
    text = CHOICE.sub(lambda match: match[1].split("|")[choice].split("→")[-1], case)
    text = text.replace("NETWORK", f"network: {NETWORK}").replace("¶", "\n")
    return [one.message for one in load(text + "\n", file=str(folder / "scenario.yaml")).problems]


def templates(node):
    """Yield the strings in the code, except documentation and patterns, with FIELD for each variable."""
    match node:
        case (
            ast.Expr(value=ast.Constant())
            | ast.keyword(arg="description")
            | ast.Call(func=ast.Attribute(attr="compile"))
        ):
            pass
        case ast.JoinedStr(values=parts):
            yield "".join(part.value if isinstance(part, ast.Constant) else FIELD for part in parts)
        case ast.Constant(value=str(text)):
            yield re.sub(r"(?<!\$)\{\w+\}", FIELD, text)
        case _:
            for child in ast.iter_child_nodes(node):
                yield from templates(child)


@pytest.fixture(scope="module")
def folder(tmp_path_factory):
    folder = tmp_path_factory.mktemp("hints")
    for name, text in FILES.items():
        (folder / name).write_text(text)
    return folder


@pytest.fixture(scope="module")
def errors(folder):
    return {case: messages(case, 0, folder) for case in cases()}


def test_each_example_repairs_its_mistake(errors, folder):
    failures = []
    for case, found in errors.items():
        choices = CHOICE.search(case)[1]
        for index, example in enumerate(choices.split("|")[1:], 1):
            if len(found) != 1 or example.split("→")[0] not in found[0]:
                failures.append(f"{choices}: expected one error that shows {example}: {found}")
                break
            if remaining := messages(case, index, folder):
                failures.append(f"{choices}: {example} is rejected: {remaining}")
    assert not failures, "\n".join(failures)


def test_each_example_in_the_source_has_a_case(errors):
    shown = "\n".join(message for found in errors.values() for message in found)
    uncovered = [
        f"{path.name}: {text}"
        for path in SOURCES
        for text in templates(ast.parse(path.read_text()))
        if EXAMPLE.search(text)
        and not re.search(".*".join(map(re.escape, text.strip(FIELD).split(FIELD))), shown)
    ]
    missing = [text for text in uncovered if not any(part in text for part in NOT_APPLIED)]
    assert not missing, "add cases to example_hints.txt for:\n" + "\n".join(missing)
    assert not [part for part in NOT_APPLIED if not any(part in text for text in uncovered)]
