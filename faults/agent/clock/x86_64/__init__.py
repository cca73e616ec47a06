"""x86-64 support: function entry patches, registers, signal frames and system calls."""

from __future__ import annotations

import ctypes
import errno
import struct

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
from faults.agent.clock.x86_64.blob import CODE, SYMBOLS
from faults.agent.clock.x86_64.relocate import JUMP, TRAMPOLINE, jump, move

# In a signal frame: rsp, rip, eflags, then code segment 0x33, fs, gs, and stack segment 0x2b, 16 bits each.
_SEGMENT_REGISTERS = struct.pack("<HHHH", 0x33, 0, 0, 0x2B)
_EINTR, _NO_CALL = (1 << 64) - errno.EINTR, (1 << 64) - 1
# System calls that a ptrace stop fails with EINTR and that are safe to repeat (the kernel restarts others
# itself): read, write, readv, writev, accept, accept4, sendto, recvfrom, sendmsg, recvmsg, recvmmsg, semop,
# semtimedop, rt_sigtimedwait, io_getevents, io_pgetevents, io_uring_enter, epoll_wait, epoll_pwait,
# epoll_pwait2.
_RESTARTABLE_SYSCALLS = frozenset(
    (0, 1, 19, 20, 43, 288, 44, 45, 46, 47, 299, 65, 220, 128, 208, 333, 426, 232, 281, 441)
)
_REGISTERS = (
    "r15 r14 r13 r12 rbp rbx r11 r10 r9 r8 rax rcx rdx rsi rdi orig_rax rip cs eflags rsp ss "
    "fs_base gs_base ds es fs gs"
)


class UserRegisters(Registers):
    """``struct user_regs_struct``."""

    _fields_ = tuple((name, ctypes.c_uint64) for name in _REGISTERS.split())

    @property
    def position(self) -> ThreadPosition:
        """The thread's instruction pointer and stack pointer."""
        return ThreadPosition(self.rip, self.rsp)

    def set_ip(self, ip: int) -> None:
        """Set the instruction pointer to ``ip``."""
        self.rip = ip


def _build_hook(image: bytes, layout: HookLayout) -> FunctionHook:
    """Build the machine code that redirects a vDSO function to Seatrial's replacement, the stub.

    It has two parts. The *patch* overwrites the function's first instructions (its prologue) with a jump to
    the stub. The *trampoline* lets the stub still call the original function. It is a copy of the prologue
    or, if that cannot be relocated, the equivalent system call.

    A thread may be inside the prologue when it is overwritten. ``relocated_boundaries`` maps each such
    position to the matching one in the trampoline. ``image`` is the vDSO's content.
    """
    patch = build_patch(image, layout.entry, jump(layout.entry, layout.stub))
    try:
        prologue = move(image, layout.entry, layout.trampoline)
    except RelocationError:
        syscall_number = struct.pack("<I", layout.call)
        code = b"\xb8" + syscall_number + b"\x0f\x05\xc3"  # mov eax, number; syscall; ret
        # None: a thread inside the overwritten bytes cannot be moved, and must run past them first.
        relocated_offsets: dict[int, int | None] = {layout.entry + i: None for i in range(1, JUMP)}
    else:
        code, relocated_offsets = prologue.code, dict(prologue.relocated_boundaries)
    # Pad the trampoline to its fixed size with int3 (0xCC) instructions.
    return FunctionHook(patch, code.ljust(TRAMPOLINE, b"\xcc"), relocated_boundaries=relocated_offsets)


def _frames(stack: bytes) -> list[ThreadPosition]:
    """Return the thread positions saved in the signal frames on a stack.

    The kernel pushes such a frame when it calls a signal handler. A frame is recognised by its saved segment
    registers, whose values are the same in every 64-bit process.
    """
    frames, marker_offset = [], stack.find(_SEGMENT_REGISTERS)
    while marker_offset >= 0:
        # Three 8-byte registers precede them: rsp (stack pointer), rip (instruction pointer) and eflags.
        if marker_offset >= 24:
            rsp, rip = struct.unpack_from("<QQ", stack, marker_offset - 24)
            frames.append(ThreadPosition(rip, rsp))
        marker_offset = stack.find(_SEGMENT_REGISTERS, marker_offset + 1)
    return frames


def _may_return_to_blob(position: ThreadPosition, stack_top: bytes, blob_range: tuple[int, int]) -> bool:
    """Return whether any 8-byte word on the stack may be a return address into the injected code.

    ``blob_range`` is the (start, end) address of that code. ``position`` is unused on x86-64, but is part of
    the interface that all architectures implement.
    """
    blob_start, blob_end = blob_range
    # ``& ~7`` rounds the length down to whole 8-byte words.
    stack_words = (word for (word,) in struct.iter_unpack("<Q", stack_top[: len(stack_top) & ~7]))
    return any(blob_start <= word < blob_end for word in stack_words)


def _restart_syscall(tid: int, registers: Registers) -> bool:
    """Set the registers to repeat a system call that failed with EINTR; return whether they were set."""
    # rax holds the call's result, and orig_rax its number.
    if registers.rax != _EINTR or registers.orig_rax not in _RESTARTABLE_SYSCALLS:
        return False
    registers.rax, registers.orig_rax = registers.orig_rax, _NO_CALL
    registers.rip -= 2  # length of the syscall instruction
    return True


X86_64 = Architecture(
    name="x86-64",
    code=CODE,
    symbols=SYMBOLS,
    functions=(
        Function("__vdso_clock_gettime", "clock_gettime", 228),
        Function("__vdso_gettimeofday", "gettimeofday", 96),
        Function("__vdso_time", "time", 201),
    ),
    enter=_build_hook,
    registers=UserRegisters,
    frames=_frames,
    returns=_may_return_to_blob,
    again=_restart_syscall,
    tgkill=234,
)
