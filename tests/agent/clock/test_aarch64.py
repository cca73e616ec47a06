"""Host-independent aarch64 tests: instruction relocation, entry patches, signal frames and injected code.

The assembler is the reference for instruction encodings. tests/emulated runs the code on aarch64.
"""

from __future__ import annotations

import re
import shutil
import struct
import subprocess
from pathlib import Path

import pytest

from faults.agent.clock.aarch64 import AARCH64, UserRegisters
from faults.agent.clock.aarch64.relocate import (
    branch,
    choose_patch_site,
    move,
    relocate_instruction,
    syscall_stub,
)
from faults.agent.clock.architecture import HookLayout, RelocationError, ThreadPosition
from faults.agent.clock.errors import Refusal
from faults.agent.clock.vdso import parse

PREFIX = "aarch64-linux-gnu-"
NOP, RET, BRK = 0xD503201F, 0xD65F03C0, 0xD4200000
PACIASP, AUTIASP, BTI_C = 0xD503233F, 0xD50323BF, 0xD503245F
needs_binutils = pytest.mark.skipif(
    not shutil.which(PREFIX + "as"),
    reason="binutils-aarch64-linux-gnu is not installed",
)


def words(*values: int) -> bytes:
    return struct.pack(f"<{len(values)}I", *values)


def assembled(folder: Path, text: str) -> bytes:
    (folder / "a.s").write_text(f".arch armv9-a\n{text}\n")
    subprocess.run([PREFIX + "as", "-o", folder / "a.o", folder / "a.s"], check=True)
    subprocess.run([PREFIX + "ld", "-Ttext=0", "-e", "0", "-o", folder / "a.elf", folder / "a.o"], check=True)
    out = folder / "a.bin"
    subprocess.run([PREFIX + "objcopy", "-O", "binary", "-j", ".text", folder / "a.elf", out], check=True)
    return out.read_bytes()


@needs_binutils
@pytest.mark.parametrize(
    "text",
    [
        "adr x3, goal",
        "adr x17, goal + 3",
        "adrp x0, goal",
        "ldr x9, goal",
        "ldr w9, goal",
        "ldrsw x2, goal",
        "ldr q1, goal",
        "prfm pldl1keep, goal",
        "b goal",
        "b.hi goal",
        "cbz x0, goal",
        "cbnz w30, goal",
        "tbz w2, #0, goal",
        "tbnz x2, #40, goal",
    ],
)
@pytest.mark.parametrize(
    ("goal", "source", "destination"), [(0x40, 0x1804, 0x2F10), (0x3F00, 0x570, 0x1C20), (0x88, 0x88, 0x1FFC)]
)
def test_relocated_pc_relative_instruction_keeps_its_target(
    tmp_path: Path, text: str, goal: int, source: int, destination: int
) -> None:
    """The expected encoding is the assembler's output for the same instruction at the new address."""
    layout = f".set goal, base + {goal:#x}\nbase:\n.org {{0}}\n{text}\n.org 0x4000\n"
    before = assembled(tmp_path, layout.format(source))[source : source + 4]
    after = assembled(tmp_path, layout.format(destination))[destination : destination + 4]
    assert before != after
    assert words(relocate_instruction(*struct.unpack("<I", before), source, destination)) == after


@needs_binutils
@pytest.mark.parametrize(
    "text",
    [
        "cmp w0, #0xf", "mov x2, #1", "movk x3, #0x3b9a, lsl #16", "stp x29, x30, [sp, #-32]!",
        "ldr w7, [x3]", "mrs x2, cntvct_el0", "isb", "dmb ishld", "nop", "paciasp", "add x0, x0, x1, lsl #4",
        "and x0, x0, #0xff", "lsl w2, w2, w0", "umull x2, w2, w3", "csel x0, x0, x3, eq", "ldp q0, q1, [x0]",
        "fmov d0, x1", "sub sp, sp, #16", "ldxr w0, [x1]", "mov x29, sp",
    ],
)  # fmt: skip
def test_position_independent_instruction_is_unchanged_by_relocation(tmp_path: Path, text: str) -> None:
    code = assembled(tmp_path, text)
    assert words(relocate_instruction(*struct.unpack("<I", code), 0x200, 0xC00)) == code


@pytest.mark.parametrize(
    "word",
    [
        0x94000010,  # bl
        0xD63F0000,  # blr x0
        0xD61F0000,  # br x0
        RET,
        0xD4000001,  # svc
        BRK,
        0x00000000,  # udf
        0x04200000,  # of the scalable vectors
        0xDAC1A3FE,  # paciasppc: signs with its own place
        0xF380001F,  # autiasppc
        0xD5130000,  # msr
    ],
)
def test_unsupported_instruction_is_not_relocated(word: int) -> None:
    with pytest.raises(RelocationError):
        relocate_instruction(word, 0x200, 0xC00)


def test_relocation_fails_if_the_branch_target_is_out_of_range() -> None:
    tbz = 0x36000000 | 0x1FFF << 5  # 32 KiB ahead
    assert relocate_instruction(tbz, 0x1000, 0x1010) != tbz
    with pytest.raises(RelocationError, match="out of range"):
        relocate_instruction(tbz, 0x1010, 0x1000)
    with pytest.raises(RelocationError, match="out of range"):
        branch(0, 1 << 28)


def test_syscall_stub_has_the_expected_encoding() -> None:
    """The stub matches the kernel's own: mov x8, #113; svc; ret."""
    assert syscall_stub(113) == words(0xD2800E28, 0xD4000001, RET)


@pytest.mark.parametrize(
    ("first", "at", "undo", "pad"),
    [
        (BTI_C, 4, b"", b""),
        (PACIASP, 4, words(AUTIASP), words(PACIASP)),
        (0xD503237F, 4, words(0xD50323FF), words(0xD503237F)),
        (0x71003C1F, 0, b"", b""),
        (0x10FED483, 0, b"", b""),
    ],
    ids=["bti-c", "paciasp", "pacibsp", "cmp", "adr"],
)
def test_patch_site_preserves_bti_and_pac_landing_pads(first: int, at: int, undo: bytes, pad: bytes) -> None:
    image = words(NOP, NOP, first, NOP, NOP, RET)
    assert choose_patch_site(image, 8, 16) == (8 + at, undo, pad)


def test_function_that_branches_back_to_its_entry_is_refused() -> None:
    loop = words(PACIASP, NOP, NOP, 0x54FFFFC1, RET)  # b.ne to the second
    with pytest.raises(Refusal, match="branches back to its first instruction"):
        choose_patch_site(loop, 0, len(loop))
    assert choose_patch_site(words(PACIASP, NOP, NOP, 0x54FFFFE1, RET), 0, 20)[0] == 4
    far = words(NOP, NOP, RET, 0x17FFFFFD)  # another function calls it
    assert choose_patch_site(far, 0, 12)[0] == 0


def test_patch_of_a_function_with_a_pac_landing_pad_jumps_to_the_hook_and_back_through_a_trampoline() -> None:
    """The trampoline contains the landing pad and the next instruction; the stub undoes the pad."""
    image = words(NOP, NOP, PACIASP, 0x10000043, NOP, RET).ljust(0x400, b"\0")  # adr x3, 8 bytes ahead
    patch = AARCH64.enter(image, HookLayout(8, 16, 0x200, 0x300, 113))
    assert (patch.patch.at, patch.patch.original) == (8, image[8:16])
    assert patch.patch.jumping == words(PACIASP) + branch(12, 0x200)
    assert patch.first == words(AUTIASP)
    assert patch.relocated_boundaries == {}
    adr = 0x10000003 | ((0x14 - 0x304) >> 2 & 0x7FFFF) << 5
    assert patch.trampoline == words(PACIASP, adr) + branch(0x308, 16) + words(0)


def test_patch_uses_a_system_call_stub_if_the_function_entry_cannot_be_relocated() -> None:
    image = words(PACIASP, 0x94000010, NOP, RET).ljust(0x400, b"\0")
    patch = AARCH64.enter(image, HookLayout(0, 16, 0x200, 0x300, 169))
    assert patch.trampoline == syscall_stub(169) + words(0)
    assert patch.patch.jumping == words(PACIASP) + branch(4, 0x200)
    assert patch.first == words(AUTIASP)


def test_first_instruction_is_replaced_if_there_is_no_landing_pad() -> None:
    image = words(NOP, 0x71003C1F, NOP, RET).ljust(0x400, b"\0")
    patch = AARCH64.enter(image, HookLayout(4, 12, 0x200, 0x300, 113))
    assert patch.patch.jumping == words(NOP) + branch(4, 0x200)
    assert patch.trampoline == words(0x71003C1F) + branch(0x304, 8) + words(0, 0)
    assert patch.trampoline.startswith(move(image, 4, 0x300))
    assert patch.first == b""


def test_signal_frames_are_found_on_a_stack() -> None:
    general = struct.pack("<35Q", 0xFA, *range(100, 130), 0x7777, 0x8880, 0x9990, 0x60000000) + bytes(8)
    vectors = struct.pack("<II", 0x46508001, 528) + bytes(520)
    stack = bytes(304) + general + vectors + bytes(64)
    assert AARCH64.frames(stack) == [ThreadPosition(0x9990, 0x8880, 0x7777)]
    assert AARCH64.frames(stack * 2) == [ThreadPosition(0x9990, 0x8880, 0x7777)] * 2
    assert AARCH64.frames(vectors) == []


def test_signed_and_unsigned_return_addresses_into_injected_code_are_detected() -> None:
    extent = (0xFFFF_9C3B_2940, 0xFFFF_9C3B_2C30)
    elsewhere = 0xFFFF_9C3A_0100
    inside, signed = 0xFFFF_9C3B_2A00, 0x003D_FFFF_9C3B_2A00

    def returns(link: int | None, *near: int) -> bool:
        return AARCH64.returns(
            ThreadPosition(1, 2, link), struct.pack(f"<{len(near)}Q", *near) + b"odd", extent
        )

    assert returns(inside)
    assert returns(signed)
    assert returns(elsewhere, 5, signed)
    assert returns(None)  # the link register could not be read
    assert not returns(elsewhere, 5, elsewhere)


def test_register_layout_matches_the_kernel() -> None:
    found = UserRegisters.from_buffer_copy(struct.pack("<34Q", *range(34)))
    assert found.position == ThreadPosition(32, 31, 30)
    found.set_ip(7)
    assert found.position.ip == 7
    assert len(bytes(found)) == 272


@needs_binutils
def test_injected_code_preserves_callee_saved_registers(tmp_path: Path) -> None:
    """x18 to x28 and the vector registers are unused; the frame pointer and link register are restored."""
    (tmp_path / "blob").write_bytes(AARCH64.code[AARCH64.symbols["code"] :])
    argv = [
        PREFIX + "objdump",
        "-D",
        "-b",
        "binary",
        "-m",
        "aarch64",
        "--no-show-raw-insn",
        tmp_path / "blob",
    ]
    text = subprocess.run(argv, capture_output=True, text=True, check=True).stdout.split(">:\n")[1]
    text = re.sub(r"^ +[0-9a-f]+:", "", text, flags=re.M)
    used = {int(n) for n in re.findall(r"\b[xw](\d+)\b", text)}
    assert used
    assert used <= {*range(18), 29, 30}
    assert not re.findall(r"\b[vqd]\d+\b", text)
    saves, restores = text.count("stp\tx29, x30, [sp, #-48]!"), text.count("ldp\tx29, x30, [sp], #48")
    assert saves == restores == 2


@pytest.mark.parametrize(("machine", "fine"), [(62, True), (183, True), (40, False), (243, False)])
def test_unsupported_architecture_is_refused_with_its_elf_machine_number(machine: int, fine: bool) -> None:
    image = b"\x7fELF\x02\x01".ljust(18, b"\0") + struct.pack("<H", machine) + bytes(64)
    with pytest.raises(Refusal, match="cannot be read" if fine else f"machine {machine}"):
        parse(image)
