"""Relocation of an x86-64 function prologue, so that a jump can replace it. No I/O.

The decoder covers only instructions that compilers emit at the start of vDSO functions. Any other instruction
raises ``RelocationError``; the trampoline then makes the system call instead of calling the original
function.
"""

from __future__ import annotations

import struct
from dataclasses import dataclass
from typing import Literal

from faults.agent.clock.architecture import RelocationError

JUMP = 5  # length of jmp rel32, in bytes
TRAMPOLINE = 64

_IMM8 = frozenset((0x80, 0x83, 0xC0, 0xC1, 0x6B, 0xC6))
_IMM32 = frozenset((0x81, 0xC7, 0x69))
_PLAIN = frozenset((0x63, *range(0x84, 0x8C), 0x8D))
_PLAIN_0F = frozenset((0x1E, 0x1F, 0xAF, 0xB6, 0xB7, 0xBE, 0xBF, *range(0x40, 0x50)))


@dataclass(frozen=True)
class Instruction:
    """A decoded instruction. ``kind`` says how it depends on its address.

    For a RIP-relative memory operand, ``field`` is the offset of the displacement. For a jump or branch,
    ``distance`` is the displacement from the instruction's end and ``condition`` the branch's condition code.
    """

    length: int
    kind: Literal["", "memory", "jump", "branch"] = ""
    field: int = 0
    distance: int = 0
    condition: int = 0


@dataclass(frozen=True)
class RelocatedPrologue:
    """A relocated prologue. ``code`` ends with a jump back to the function.

    ``relocated_boundaries`` maps instruction boundaries strictly inside the overwritten bytes to their new
    offsets.
    """

    code: bytes
    relocated_boundaries: dict[int, int]


def decode(code: bytes, at: int) -> Instruction:
    """Decode the instruction at offset ``at``. Raises RelocationError."""
    try:
        return _decode(code, at)
    except (IndexError, struct.error):
        raise RelocationError("the function ends within an instruction") from None


def _decode(code: bytes, start: int) -> Instruction:
    """Decode one instruction in encoding order: prefixes, opcode, operands and immediate."""
    cursor, is_16_bit, is_64_bit = _decode_prefixes(code, start)
    full_immediate_size = 2 if is_16_bit else 4
    opcode = code[cursor]
    cursor += 1
    if 0x50 <= opcode <= 0x5F or opcode == 0x90:  # push, pop, nop
        return Instruction(cursor - start)
    if 0x70 <= opcode <= 0x7F:  # conditional jump, 8-bit displacement
        distance = _signed(code, cursor, size=1)
        return Instruction(cursor + 1 - start, "branch", distance=distance, condition=opcode & 0x0F)
    if opcode in (0xEB, 0xE9):  # jmp rel8, jmp rel32
        size = 1 if opcode == 0xEB else 4
        return Instruction(cursor + size - start, "jump", distance=_signed(code, cursor, size))
    if 0xB8 <= opcode <= 0xBF:  # mov register, immediate
        return Instruction(cursor + (8 if is_64_bit else full_immediate_size) - start)
    immediate_size = 0
    if opcode == 0x0F:  # two-byte opcode
        opcode = code[cursor]
        cursor += 1
        if 0x80 <= opcode <= 0x8F:  # conditional jump, 32-bit displacement
            distance = _signed(code, cursor, size=4)
            return Instruction(cursor + 4 - start, "branch", distance=distance, condition=opcode & 0x0F)
        if opcode not in _PLAIN_0F:
            raise RelocationError(f"unsupported opcode 0f {opcode:02x}")
    else:
        immediate_size = _immediate_size(opcode, code, cursor, full_immediate_size)
    # The remaining instructions have a ModRM byte at ``cursor``, which describes their operands.
    operands_size, is_rip_relative = _operands(code, cursor)
    length = cursor + operands_size + immediate_size - start
    if is_rip_relative:
        return Instruction(length, "memory", field=cursor + 1 - start)  # the displacement follows ModRM
    return Instruction(length)


def _immediate_size(opcode: int, code: bytes, modrm_offset: int, full_size: int) -> int:
    """Return how many bytes of immediate follow a one-byte opcode's operands. Raises RelocationError.

    ``full_size`` is the size of a full-width immediate: 4, or 2 after an operand-size prefix.
    """
    if opcode in _IMM8:
        return 1
    if opcode in _IMM32:
        return full_size
    if opcode in (0xF6, 0xF7):  # test has an immediate; not/neg/mul/div have none
        operand_size = 1 if opcode == 0xF6 else full_size
        is_test = ((code[modrm_offset] >> 3) & 7) < 2  # the reg field of ModRM selects the operation
        return operand_size if is_test else 0
    is_arithmetic = opcode < 0x40 and (opcode & 7) < 4  # add, xor, cmp etc. on registers and memory
    if opcode in _PLAIN or is_arithmetic:
        return 0
    raise RelocationError(f"unsupported opcode {opcode:02x}")


def _decode_prefixes(code: bytes, start: int) -> tuple[int, bool, bool]:
    """Skip an instruction's prefixes. Return (opcode offset, is 16-bit operand, is 64-bit operand)."""
    cursor = start
    is_16_bit = is_64_bit = False
    while code[cursor] in (0x66, 0xF2, 0xF3):  # operand-size and repeat prefixes
        is_16_bit |= code[cursor] == 0x66
        cursor += 1
    if 0x40 <= code[cursor] <= 0x4F:  # REX prefix
        is_64_bit = bool(code[cursor] & 8)  # REX.W
        cursor += 1
    return cursor, is_16_bit, is_64_bit


def _operands(code: bytes, modrm_offset: int) -> tuple[int, bool]:
    """Return the length of ModRM, SIB and displacement, and whether the operand is RIP-relative."""
    mode, rm_field = code[modrm_offset] >> 6, code[modrm_offset] & 7
    if mode == 3:  # a register operand
        return 1, False
    # Modes 0, 1 and 2 have a displacement of 0, 1 and 4 bytes.
    if rm_field == 4:  # a SIB byte follows
        has_no_base = mode == 0 and (code[modrm_offset + 1] & 7) == 5
        return 2 + (4 if has_no_base else (0, 1, 4)[mode]), False
    if mode == 0 and rm_field == 5:  # RIP plus a 32-bit displacement
        return 5, True
    return 1 + (0, 1, 4)[mode], False


def _signed(code: bytes, offset: int, size: int) -> int:
    """Read a signed little-endian integer of 1 or 4 bytes."""
    value: int = struct.unpack_from("<b" if size == 1 else "<i", code, offset)[0]
    return value


def jump(source: int, target: int) -> bytes:
    """Encode a five-byte jump from ``source`` to ``target``."""
    return b"\xe9" + struct.pack("<i", target - source - JUMP)


def _branch(source: int, target: int, condition: int) -> bytes:
    """Encode a six-byte conditional jump from ``source`` to ``target``, with a 32-bit displacement."""
    return bytes((0x0F, 0x80 | condition)) + struct.pack("<i", target - source - 6)


def _shift_displacement(encoded: bytes, offset: int, *, by: int) -> bytes:
    """Return an instruction with ``by`` added to its 32-bit RIP-relative displacement at ``offset``."""
    displacement = _signed(encoded, offset, size=4) + by
    return encoded[:offset] + struct.pack("<i", displacement) + encoded[offset + 4 :]


def move(image: bytes, entry: int, place: int) -> RelocatedPrologue:
    """Copy a function's first instructions to ``place``, so that a five-byte jump can overwrite them.

    ``entry`` is the function's offset in ``image``, and ``place`` is an offset in it too. Relative addresses
    in the copy are adjusted, and the copy ends with a jump back to the rest of the function.

    Return the copy, and the new offset of each instruction that begins inside the five bytes, after
    ``entry``. Raises RelocationError.
    """
    old_offset = entry
    code = b""
    new_offsets = {}  # of the relocated instructions, by their old offsets
    branch_targets = []
    while old_offset < entry + JUMP:
        instruction = decode(image, old_offset)
        new_offsets[old_offset] = new_offset = place + len(code)
        encoded = image[old_offset : old_offset + instruction.length]
        target = old_offset + instruction.length + instruction.distance  # of a branch or jump
        if instruction.kind == "memory":
            encoded = _shift_displacement(encoded, instruction.field, by=old_offset - new_offset)
        elif instruction.kind == "branch":
            encoded = _branch(new_offset, target, instruction.condition)
        elif instruction.kind == "jump":
            if old_offset + instruction.length < entry + JUMP:
                raise RelocationError("cannot relocate the code after a jump: it may be a branch target")
            encoded = jump(new_offset, target)
        if instruction.kind in ("branch", "jump"):
            branch_targets.append(target)
        code += encoded
        old_offset += instruction.length
    if any(entry < target < old_offset for target in branch_targets):
        raise RelocationError("the function branches into its own first bytes")
    code += jump(place + len(code), old_offset)
    if len(code) > TRAMPOLINE:
        raise RelocationError("the function's first instructions are too long to relocate")
    inner_boundaries = {old: new for old, new in new_offsets.items() if entry < old < entry + JUMP}
    return RelocatedPrologue(code, inner_boundaries)
