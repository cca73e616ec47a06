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
_SEGMENTS = struct.pack("<HHHH", 0x33, 0, 0, 0x2B)
_EINTR, _NO_CALL = (1 << 64) - errno.EINTR, (1 << 64) - 1
# System calls that a ptrace stop fails with EINTR and that are safe to repeat (the kernel restarts others
# itself): read, write, readv, writev, accept, accept4, sendto, recvfrom, sendmsg, recvmsg, recvmmsg, semop,
# semtimedop, rt_sigtimedwait, io_getevents, io_pgetevents, io_uring_enter, epoll_wait, epoll_pwait,
# epoll_pwait2.
_AGAIN = frozenset((0, 1, 19, 20, 43, 288, 44, 45, 46, 47, 299, 65, 220, 128, 208, 333, 426, 232, 281, 441))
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
    patch = build_patch(image, layout.entry, jump(layout.entry, layout.stub))
    try:
        moved = move(image, layout.entry, layout.trampoline)
    except RelocationError:  # mov eax, number; syscall; ret
        code = b"\xb8" + struct.pack("<I", layout.call) + b"\x0f\x05\xc3"
        inside: dict[int, int | None] = {layout.entry + i: None for i in range(1, JUMP)}
    else:
        code, inside = moved.code, dict(moved.inside)
    return FunctionHook(patch, code.ljust(TRAMPOLINE, b"\xcc"), inside=inside)


def _frames(stack: bytes) -> list[ThreadPosition]:
    frames, at = [], stack.find(_SEGMENTS)
    while at >= 0:
        if at >= 24:
            rsp, rip = struct.unpack_from("<QQ", stack, at - 24)
            frames.append(ThreadPosition(rip, rsp))
        at = stack.find(_SEGMENTS, at + 1)
    return frames


def _may_return_to_blob(position: ThreadPosition, near: bytes, extent: tuple[int, int]) -> bool:
    return any(extent[0] <= word < extent[1] for (word,) in struct.iter_unpack("<Q", near[: len(near) & ~7]))


def _restart_syscall(tid: int, registers: Registers) -> bool:
    now = registers
    if now.rax != _EINTR or now.orig_rax not in _AGAIN:
        return False
    now.rax, now.orig_rax = now.orig_rax, _NO_CALL
    now.rip -= 2  # length of the syscall instruction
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
