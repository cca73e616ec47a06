"""The module paths and names of earlier releases still import."""

import re
import subprocess
import sys
from importlib import import_module
from pathlib import Path

import pytest
import typer

from faults.alias_table import MODULES, NAMES
from runner.records import exit_codes

ROOT = Path(__file__).parents[2]


def test_every_released_module_imports():
    for path in (Path(__file__).parent / "655a1e8" / "modules.txt").read_text().split():
        assert import_module(path).__name__ in (path, MODULES.get(path))


def test_a_moved_module_is_not_loaded_twice():
    for old, new in MODULES.items():
        if not old.endswith("__main__") and not hasattr(import_module(old), "__path__"):
            assert import_module(old) is import_module(new)


def test_every_old_name_resolves_to_its_replacement():
    for path, names in NAMES.items():
        for old, new in names.items():
            module, _, name = new.rpartition(":")
            expected = getattr(import_module(module or MODULES.get(path, path)), name)
            assert getattr(import_module(path), old) is expected, (path, old)


def test_no_module_alias_shadows_an_existing_source_file():
    paths = [ROOT / old.replace(".", "/") for old in MODULES]
    assert [p for p in paths if p.with_suffix(".py").exists() or (p / "__init__.py").exists()] == []


def test_the_source_imports_no_module_by_its_deprecated_path():
    """The agent is delivered to hosts without the alias table."""
    for file in [*ROOT.glob("runner/**/*.py"), *ROOT.glob("faults/**/*.py")]:
        assert MODULES.keys().isdisjoint(re.findall(r"from ([\w.]+) import", file.read_text())), file


@pytest.mark.parametrize(
    "code",
    [
        "from runner.gates import decision as m",
        "import runner.gates.decision as m",
        "import runner.gates.decision; m = runner.gates.decision",
    ],
)
def test_each_import_syntax_resolves_a_module_alias_in_a_new_process(code):
    output = subprocess.check_output(
        [sys.executable, "-c", f"{code}; print(m.__name__)"], text=True, cwd=ROOT
    )
    assert output.strip() == MODULES["runner.gates.decision"]


def test_importing_an_undefined_name_from_a_module_alias_raises_import_error():
    with pytest.raises(ImportError):
        from runner.networks.ways import no_such_name  # noqa: F401


@pytest.mark.parametrize(
    ("module", "function", "arguments"),
    [
        ("runner.cli.exporting", "refuse_targets", [["nonsense"]]),
        ("runner.cli.shared.export_targets", "validate_targets", [["nonsense"]]),
        ("runner.cli.shared.html_reports", "write_run", [Path("absent"), Path("absent.html")]),
        ("runner.cli.shared.manifest", "validate_key", [Path("absent.key")]),
    ],
)
def test_helper_functions_of_earlier_cli_releases_exit_with_the_bad_input_code_on_invalid_arguments(
    module, function, arguments
):
    with pytest.raises(typer.Exit) as raised:
        getattr(import_module(module), function)(*arguments)
    assert raised.value.exit_code == exit_codes.BAD_INPUT
