"""aarch64 support: function entry patches, registers, signal frames and system calls."""

from __future__ import annotations

import ctypes
import struct

from faults.agent.clock.aarch64.blob import CODE, SYMBOLS
from faults.agent.clock.aarch64.relocate import TRAMPOLINE, branch, choose_patch_site, move, syscall_stub
from faults.agent.clock.architecture import (
    Architecture,
    Function,
    FunctionHook,
    HookLayout,
    Registers,
    RelocationError,
    ThreadPosition,
    build_patch,
)

# In a signal frame: …, x30, sp, pc, pstate, 8 unused bytes, then the record of the floating-point registers.
_FPSIMD_HEADER = struct.pack("<II", 0x46508001, 528)
# Masks out the pointer authentication code in the upper bits of a signed return address.
_ADDRESS_MASK = (1 << 36) - 1


class UserRegisters(Registers):
    """``struct user_pt_regs``."""

    _fields_ = (
        ("x", ctypes.c_uint64 * 31),
        ("stack", ctypes.c_uint64),
        ("pc", ctypes.c_uint64),
        ("pstate", ctypes.c_uint64),
    )

    @property
    def position(self) -> ThreadPosition:
        """The thread's program counter, stack pointer and link register."""
        return ThreadPosition(self.pc, self.stack, self.x[30])

    def set_ip(self, ip: int) -> None:
        """Set the program counter to ``ip``."""
        self.pc = ip


def _build_hook(image: bytes, layout: HookLayout) -> FunctionHook:
    """Build the patch and trampoline that redirect a vDSO function to its stub.

    The patch replaces one instruction with a branch to the stub, so no thread can be in the middle of the
    patched bytes. The trampoline runs the replaced instruction and then the rest of the original function.

    A landing pad at the entry is kept: with branch target identification (BTI), it is the only instruction at
    which an indirect call may arrive. ``image`` holds the bytes of the vDSO.
    """
    site, undo_landing_pad, landing_pad = choose_patch_site(image, layout.entry, layout.size)
    patch = build_patch(image, site, branch(site, layout.stub))
    try:
        code = move(image, site, layout.trampoline, landing_pad)
    except RelocationError:
        # The instruction cannot run at another address, so the trampoline makes the system call instead.
        code = syscall_stub(layout.call)
    return FunctionHook(patch, code.ljust(TRAMPOLINE, b"\0"), undo_landing_pad)


def _frames(stack: bytes) -> list[ThreadPosition]:
    """Return the thread positions saved in the signal frames on a stack."""
    frames, header_offset = [], stack.find(_FPSIMD_HEADER)
    while header_offset >= 0:
        # x30, sp and pc start 40 bytes before the floating-point record.
        if header_offset >= 40:
            link, sp, pc = struct.unpack_from("<QQQ", stack, header_offset - 40)
            frames.append(ThreadPosition(pc, sp, link))
        header_offset = stack.find(_FPSIMD_HEADER, header_offset + 1)
    return frames


def _may_return_to_blob(position: ThreadPosition, stack_top: bytes, blob_range: tuple[int, int]) -> bool:
    """Return whether a thread may still return into the blob, the code that was injected to skew clocks.

    A return address is either in the link register or saved on the stack. So any word in those places that
    points into the blob's address range counts. If the link register is unknown, assume that it does.
    """
    if position.link is None:
        return True
    whole_words_length = len(stack_top) // 8 * 8
    stack_words = [word for (word,) in struct.iter_unpack("<Q", stack_top[:whole_words_length])]
    blob_start, blob_end = blob_range
    for word in (position.link, *stack_words):
        # The mask removes the pointer authentication code from a signed return address. It also turns the
        # negative offset of an address below the blob into a large one.
        offset_in_blob = (word - blob_start) & _ADDRESS_MASK
        if offset_in_blob < blob_end - blob_start:
            return True
    return False


def _restart_syscall(tid: int, registers: Registers) -> bool:
    """Return False: the call cannot be restarted, as its result overwrote its first argument."""
    return False


AARCH64 = Architecture(
    name="aarch64",
    code=CODE,
    symbols=SYMBOLS,
    functions=(
        Function("__kernel_clock_gettime", "clock_gettime", 113),
        Function("__kernel_gettimeofday", "gettimeofday", 169),
    ),
    enter=_build_hook,
    registers=UserRegisters,
    frames=_frames,
    returns=_may_return_to_blob,
    again=_restart_syscall,
    tgkill=131,
)
