"""Detection of programs that bypass the vDSO."""

from __future__ import annotations

import os
from pathlib import Path

import pytest

from faults.agent.clock import measure
from faults.agent.clock.supported_architectures import current_architecture
from tests.builders.clock_lab import needs_clock

pytestmark = needs_clock


@pytest.mark.parametrize(
    ("size", "has_symbol"), [(0, False), (4096, False), (4096, True), ((1 << 30) + 1, True)]
)
def test_vdso_use_is_detected_from_the_symbol_name_in_a_program_file_of_any_size(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, size: int, has_symbol: bool
) -> None:
    program = tmp_path / "program"
    program.write_text(current_architecture().functions[0].name if has_symbol else "")
    os.truncate(program, size)
    monkeypatch.setattr(measure, "_program_files", lambda pid: [str(program)])
    monkeypatch.setattr(measure, "_has_symbol_by_file", {})
    assert measure.uses_vdso(os.getpid()) is has_symbol
