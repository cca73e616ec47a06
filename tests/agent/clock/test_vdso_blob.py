"""The shipped machine code matches its assembly source; vDSO parsing and relocation are correct."""

from __future__ import annotations

import itertools
import platform
import re
import shutil
import struct
import subprocess
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from faults.agent.clock import vdso
from faults.agent.clock.architecture import RelocationError
from faults.agent.clock.assemble import HERE, assemble, module, tools
from faults.agent.clock.errors import Refusal
from faults.agent.clock.supported_architectures import ARCHITECTURES
from faults.agent.clock.vdso_patch import MAGIC, patch_plan
from faults.agent.clock.x86_64.relocate import decode, jump, move
from tests.builders.clock_lab import needs_clock


@pytest.mark.parametrize("machine", ARCHITECTURES)
def test_shipped_machine_code_matches_the_assembled_source(machine: str) -> None:
    for tool in tools(machine):
        if shutil.which(tool) is None and machine != platform.machine():
            pytest.skip(f"{tool} is missing: install binutils-{machine.replace('_', '-')}-linux-gnu")
        assert shutil.which(tool), f"{tool} is missing: this test needs binutils (apt-get install binutils)"
    code, symbols = assemble(machine)
    assert symbols == ARCHITECTURES[machine].symbols
    changed = "blob.S was changed: run python -m faults.agent.clock.assemble"
    assert code == ARCHITECTURES[machine].code, changed
    assert (HERE / machine / "blob.py").read_text() == module(code, symbols), changed


@pytest.mark.parametrize("machine", ARCHITECTURES)
def test_blob_layout_matches_the_offsets_that_python_assumes(machine: str) -> None:
    """Only the code section differs between architectures."""
    code, symbols = ARCHITECTURES[machine].code, ARCHITECTURES[machine].symbols
    assert code[:8] == MAGIC
    assert struct.unpack_from("<II", code, 8) == (1, len(code)) == (1, symbols["end"])
    assert {n: symbols[n] for n in ("index", "saved", "ring", "code")} == {
        "index": 16,
        "saved": 24,
        "ring": 128,
        "code": 384,
    }
    assert symbols["saved"] + len(ARCHITECTURES[machine].functions) * 16 <= symbols["ring"]
    assert not any(code[16 : symbols["code"]])
    assert len(code) % 8 == 0


@needs_clock
def test_parsed_vdso_symbols_match_binutils(tmp_path: Path) -> None:
    _, image = vdso.own_vdso()
    (tmp_path / "vdso.so").write_bytes(image)
    table = subprocess.run(
        ["nm", "-D", "--defined-only", tmp_path / "vdso.so"], capture_output=True, text=True, check=True
    ).stdout
    want = {
        row.split()[2].split("@")[0]: int(row.split()[0], 16)
        for row in table.splitlines()
        if " A " not in row
    }
    assert {name: at for name, (at, _) in vdso.parse(image).functions.items()} == want
    assert "__vdso_clock_gettime" in want


@needs_clock
def test_decoded_instruction_lengths_match_objdump(tmp_path: Path) -> None:
    _, image = vdso.own_vdso()
    (tmp_path / "vdso.so").write_bytes(image)
    text = subprocess.run(
        ["objdump", "-d", "--no-show-raw-insn", tmp_path / "vdso.so"],
        capture_output=True,
        text=True,
        check=True,
    )
    starts = [int(m, 16) for m in re.findall(r"^ +([0-9a-f]+):", text.stdout, re.M)]
    known = 0
    for here, following in itertools.pairwise(starts):
        if 0 < following - here <= 15:
            try:
                length = decode(image, here).length
            except RelocationError:
                continue
            known += 1
            assert length == following - here, hex(here)
    assert known > 100


@needs_clock
def test_every_vdso_entry_of_the_running_kernel_is_relocatable() -> None:
    """Not guaranteed on every kernel, but a fallback to system calls would weaken the other tests."""
    assert all(new is not None for new in patch_plan().relocated_boundaries.values())


@pytest.mark.parametrize(
    ("code", "inside"),
    [
        ("55 4889e5 4156 53", {1: 0x8001, 4: 0x8004}),
        ("8b05 10000000 c3", {}),  # memory relative to the instruction
        ("90 7410 4889e5", {1: 0x8001, 3: 0x8007}),  # a short branch grows
        ("e9 10000000", {}),
        ("f30f1efa 55 53", {4: 0x8004}),
        ("813d 3a95ffff ffffff7f", {}),
    ],
)
def test_relocated_instructions_keep_their_absolute_targets(code: str, inside: dict[int, int]) -> None:
    image = bytes.fromhex(code).ljust(64, b"\x90")
    got = move(image, 0, 0x8000)
    assert got.relocated_boundaries == inside
    body, back = got.code[:-5], got.code[-5:]
    displaced = _end_of(image)
    assert back == jump(0x8000 + len(body), displaced)
    assert _absolute(body, 0x8000) == _absolute(image[:displaced], 0)


def _end_of(image: bytes) -> int:
    at = 0
    while at < 5:
        at += decode(image, at).length
    return at


def _absolute(code: bytes, base_address: int) -> list[tuple[object, ...]]:
    """Return the instructions with absolute target addresses, so that position and encoding do not matter."""
    out: list[tuple[object, ...]] = []
    at = 0
    while at < len(code):
        one = decode(code, at)
        raw = code[at : at + one.length]
        if one.kind == "memory":
            goal = struct.unpack_from("<i", raw, one.field)[0] + base_address + at
            out.append((raw[: one.field], raw[one.field + 4 :], goal))
        elif one.kind:
            out.append((one.kind, one.condition, base_address + at + one.length + one.distance))
        else:
            out.append((raw,))
        at += one.length
    return out


@pytest.mark.parametrize(
    "code",
    [
        "eb10 90909090",  # what follows a short jump may be a target of others
        "90 74fe 909090",  # branches into its own first bytes
        "0f05 c3",  # a system call at once
        "c3",
        "55",
    ],
)
def test_unsupported_instructions_are_not_relocated(code: str) -> None:
    with pytest.raises(RelocationError):
        move(bytes.fromhex(code), 0, 0x8000)


@given(st.binary(max_size=300))
def test_vdso_parser_rejects_random_bytes_without_crashing(noise: bytes) -> None:
    for image in (noise, b"\x7fELF\x02\x01" + noise, vdso.own_vdso()[1][:64] + noise):
        with pytest.raises(Refusal):
            vdso.parse(image)


def test_a_32_bit_program_is_distinguished_from_one_without_a_vdso() -> None:
    assert vdso.address_in(struct.pack("<QQQQ", 33, 0x7F00, 0, 0)) == 0x7F00
    assert vdso.address_in(struct.pack("<QQQQ", 6, 4096, 0, 0)) == 0
    with pytest.raises(Refusal, match="32-bit program"):
        vdso.address_in(struct.pack("<IIIIII", 32, 0xF7F0, 33, 0xF7F1000, 0, 0))
