"""Relocation of one aarch64 instruction, so that a branch can replace it. No I/O.

Instructions are accepted by encoding class, and PC-relative ones are re-encoded. Any other instruction raises
``RelocationError``; the trampoline then makes the system call instead of calling the original function.
"""

from __future__ import annotations

import struct

from faults.agent.clock.architecture import RelocationError
from faults.agent.clock.errors import Refusal

TRAMPOLINE = 16
SVC = struct.pack("<I", 0xD4000001)
_RET = 0xD65F03C0
_PACIASP, _AUTIASP = 0xD503233F, 0xD50323BF
_PACIBSP, _AUTIBSP = 0xD503237F, 0xD50323FF
_BTI_C, _BTI_JC = 0xD503245F, 0xD50324DF
# Landing pad -> the instruction that undoes it, if one is needed.
_PADS = {_PACIASP: _AUTIASP, _PACIBSP: _AUTIBSP, _BTI_C: None, _BTI_JC: None}


def _word(image: bytes, offset: int) -> int:
    """Read the 32-bit instruction at an offset of the vDSO image."""
    try:
        word: int = struct.unpack_from("<I", image, offset)[0]
    except struct.error:
        raise RelocationError("the function extends past the end of the vDSO image") from None
    return word


def _signed(value: int, bits: int) -> int:
    """Interpret the unsigned ``value`` as a two's complement number of ``bits`` bits."""
    return value - (1 << bits) if value >> (bits - 1) & 1 else value


def _field(word: int, lowest_bit: int, width: int) -> int:
    """Extract a signed bit field from an instruction."""
    return _signed(word >> lowest_bit & ((1 << width) - 1), width)


def _with_field(word: int, lowest_bit: int, width: int, value: int) -> int:
    """Return the instruction ``word`` with the signed ``value`` stored in one of its bit fields.

    The field has ``width`` bits, from ``lowest_bit`` up. Raises RelocationError if the value does not fit.
    """
    limit = 1 << (width - 1)
    if not -limit <= value < limit:
        raise RelocationError("the target of the relocated instruction is out of range")
    mask = (1 << width) - 1
    without_field = word & ~(mask << lowest_bit)
    new_field = (value & mask) << lowest_bit
    return without_field | new_field


def _offset_field(word: int) -> tuple[int, int] | None:
    """Return where an instruction stores its target, as (lowest bit, width), or None if it has no target.

    Branches and literal loads give their target as a number of instructions from their own address. That
    field must change when the instruction is moved. Each test below masks out the operands of ``word`` and
    compares the remaining opcode bits.
    """
    if word & 0x7C000000 == 0x14000000:  # b, bl
        return 0, 26
    if word & 0xFF000000 == 0x54000000:  # b.condition, bc.condition
        return 5, 19
    if word & 0x7E000000 == 0x34000000:  # cbz, cbnz
        return 5, 19
    if word & 0x7E000000 == 0x36000000:  # tbz, tbnz
        return 5, 14
    if word & 0x3B000000 == 0x18000000:  # ldr of a literal, also ldrsw, prfm and the vector registers
        return 5, 19
    return None


def branch(source: int, goal: int) -> bytes:
    """Encode a branch from ``source`` to ``goal``. Raises RelocationError beyond 128 MiB."""
    # The opcode of ``b``, whose lowest 26 bits hold the distance in 4-byte instructions.
    return struct.pack("<I", _with_field(0x14000000, 0, 26, (goal - source) >> 2))


def syscall_stub(number: int) -> bytes:
    """Encode a function that makes the system call: mov x8, number; svc; ret."""
    mov_x8 = 0xD2800008 | number << 5  # the immediate operand starts at bit 5
    return struct.pack("<I", mov_x8) + SVC + struct.pack("<I", _RET)


def choose_patch_site(image: bytes, entry: int, size: int) -> tuple[int, bytes, bytes]:
    """Choose which instruction of a vDSO function to replace with a branch to Seatrial's stub.

    The function has ``size`` bytes from the offset ``entry`` of the image. Normally its first instruction is
    replaced. But that may be a landing pad: a BTI or PAC instruction, which the CPU may require at the target
    of an indirect call. A landing pad must stay, so the second instruction is replaced instead.

    Return (offset to patch, undo instruction, landing pad). The last two are empty unless the pad is a PAC
    instruction, which signs the return address. The stub must undo that, and the trampoline back into the
    function must repeat it.

    Raises Refusal if the function branches back to the patched instruction, which would re-enter the stub.
    """
    # ``_PADS`` maps each landing pad to the instruction that undoes it, or None.
    first_instruction = _word(image, entry)
    undo_instruction = _PADS.get(first_instruction)
    patch_offset = entry + 4 if first_instruction in _PADS else entry
    # Look for a branch to that offset. Instructions are 4 bytes long, and a branch counts in instructions.
    for source in range(entry, min(entry + size, len(image) - 3), 4):
        instruction = _word(image, source)
        offset_field = _offset_field(instruction)
        if offset_field and source + 4 * _field(instruction, *offset_field) == patch_offset:
            raise Refusal(
                f"the vDSO function at {entry:#x} cannot be patched: it branches back to its first "
                "instruction"
            )
    if undo_instruction is None:
        return patch_offset, b"", b""
    return patch_offset, struct.pack("<I", undo_instruction), struct.pack("<I", first_instruction)


def relocate_instruction(word: int, source: int, place: int) -> int:
    """Return the instruction ``word``, adjusted to do the same at the offset ``place`` as at ``source``.

    An instruction that refers to an address relative to its own gets a new distance to the same target. Both
    offsets are in a page-aligned image. Raises RelocationError if the instruction cannot be moved.
    """
    offset_field = _offset_field(word)
    if offset_field:
        is_call = word >> 26 == 0x25  # the opcode of bl
        if is_call:
            raise RelocationError(
                "cannot relocate a bl instruction: it could return to the trampoline at any time"
            )
        # Keep the target. The offset field counts instructions, which are 4 bytes long.
        target = source + 4 * _field(word, *offset_field)
        instructions_to_target = (target - place) >> 2
        return _with_field(word, *offset_field, instructions_to_target)
    is_adr_or_adrp = word & 0x1F000000 == 0x10000000
    if is_adr_or_adrp:
        return _relocate_adr(word, source, place)
    if _is_position_independent(word):
        return word
    raise RelocationError(f"unsupported instruction {word:08x}")


def _relocate_adr(word: int, source: int, destination: int) -> int:
    """Re-encode an ``adr`` or ``adrp`` instruction, so that it computes the same address after a move.

    The instruction moves from the offset ``source`` to ``destination``. Raises RelocationError.
    """
    is_adrp = word >> 31
    # The displacement is split: bits 5-23 hold its upper part, bits 29-30 its lowest two bits.
    upper_part = _field(word, lowest_bit=5, width=19)
    low_bits = (word >> 29) & 0b11
    displacement = (upper_part << 2) | low_bits
    if is_adrp:  # adrp counts 4 KiB pages, adr counts bytes
        displacement += (source >> 12) - (destination >> 12)
    else:
        displacement += source - destination
    without_low_bits = word & ~(0b11 << 29)
    with_new_low_bits = without_low_bits | ((displacement & 0b11) << 29)
    return _with_field(with_new_low_bits, lowest_bit=5, width=19, value=displacement >> 2)


def _is_position_independent(word: int) -> bool:
    """Return whether an instruction can be copied to another address without any change.

    The decision goes by the instruction's class in the A64 encoding. The caller must have ruled out
    PC-relative branches, literal loads, ``adr`` and ``adrp``. Two other kinds use their own address, to
    authenticate a pointer, and are rejected here.
    """
    encoding_class = (word >> 25) & 0b1111  # bits 25-28, the field op0 of the A64 encoding
    if encoding_class in (4, 6, 12, 14):  # loads and stores
        return True
    if encoding_class in (8, 9):  # data processing (immediate)
        is_autiasppc = word & 0xFF800000 == 0xF3800000
        return not is_autiasppc
    if encoding_class in (5, 13):  # data processing (register)
        is_pc_based_authentication = word & 0xFFFF8000 == 0xDAC18000
        return not is_pc_based_authentication
    if encoding_class in (7, 15):  # SIMD and floating point
        return True
    # The rest are mostly branches and system instructions. Accept only hints such as ``nop``, memory
    # barriers, and reads of a system register (``mrs``).
    is_hint = word & 0xFFFFF01F == 0xD503201F
    is_barrier = word & 0xFFFFF000 == 0xD5033000
    is_mrs = word & 0xFFF00000 == 0xD5300000
    return is_hint or is_barrier or is_mrs


def move(image: bytes, at: int, place: int, pad: bytes = b"") -> bytes:
    """Build a trampoline that runs the instruction at offset ``at`` of the vDSO, then branches back after it.

    ``place`` is the trampoline's own offset, and ``pad`` a landing pad instruction to run first. Raises
    RelocationError.
    """
    relocated_offset = place + len(pad)
    code = pad + struct.pack("<I", relocate_instruction(_word(image, at), at, relocated_offset))
    return code + branch(relocated_offset + 4, at + 4)
