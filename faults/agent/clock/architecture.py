"""The interface to architecture-specific code. ``supported_architectures.py`` lists the implementations.

The rest of the package uses only this interface. The blob header, the ring of parameter blocks, the saved
words and the skew formula are the same on every architecture, so any clock tracer can undo the patch of
another.
"""

from __future__ import annotations

import ctypes
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from typing import NamedTuple

from faults.agent.clock.errors import Refusal

WORD = 8


class RelocationError(Exception):
    """An instruction or code layout that cannot be relocated safely."""


class ThreadPosition(NamedTuple):
    """A thread's instruction pointer, stack pointer and link register.

    ``link`` is None if the architecture has no link register or it could not be read.
    """

    ip: int
    sp: int
    link: int | None = None


@dataclass(frozen=True)
class Patch:
    """The aligned 8-byte word at a function entry, in its original and patched forms."""

    at: int
    original: bytes
    jumping: bytes


@dataclass(frozen=True)
class HookLayout:
    """The locations needed to hook a vDSO function: its entry, stub and trampoline.

    All are offsets in the vDSO image. ``size`` is the function's length and ``call`` the number of the
    equivalent system call.
    """

    entry: int
    size: int
    stub: int
    trampoline: int
    call: int


@dataclass(frozen=True)
class FunctionHook:
    """The code that hooks a function: entry patch, trampoline, and the stub's new first bytes.

    ``relocated_boundaries`` maps each instruction boundary within the overwritten bytes to the relocated
    instruction in the blob. None means that a thread at that offset must run past it before patching.
    """

    patch: Patch
    trampoline: bytes
    first: bytes = b""
    relocated_boundaries: Mapping[int, int | None] = field(default_factory=dict)


@dataclass(frozen=True)
class Function:
    """A vDSO function: its symbol, its suffix in the blob's symbols, and its system call number."""

    name: str
    part: str
    call: int


class Registers(ctypes.Structure):
    """A thread's general registers, as the kernel's NT_PRSTATUS lays them out."""

    @property
    def position(self) -> ThreadPosition:
        """The thread's instruction pointer, stack pointer and link register."""
        raise NotImplementedError

    def set_ip(self, ip: int) -> None:
        """Set the instruction pointer to ``ip``."""
        raise NotImplementedError


@dataclass(frozen=True)
class Architecture:
    """One CPU architecture. ``name`` is used in messages.

    - ``code``, ``symbols``: the assembled blob and its symbol offsets.
    - ``functions``: the vDSO functions to patch, clock_gettime first.
    - ``enter(image, layout)``: build the hook that redirects a function to its stub. Raises Refusal.
    - ``frames(stack)``: return the positions saved in the signal frames on this stack.
    - ``returns(place, near, extent)``: check whether a thread inside a vDSO function will return to the
      blob at ``extent``. ``near`` is the top of its stack. False positives are allowed.
    - ``again(tid, registers)``: if a ptrace stop made a system call fail with EINTR, set the registers to
      restart the call and return True. Not called while the thread has a pending signal.
    - ``tgkill``: the number of that system call.
    """

    name: str
    code: bytes
    symbols: Mapping[str, int]
    functions: tuple[Function, ...]
    enter: Callable[[bytes, HookLayout], FunctionHook]
    registers: type[Registers]
    frames: Callable[[bytes], list[ThreadPosition]]
    returns: Callable[[ThreadPosition, bytes, tuple[int, int]], bool]
    again: Callable[[int, Registers], bool]
    tgkill: int


def build_patch(image: bytes, at: int, code: bytes) -> Patch:
    """Build the patch that writes ``code`` at offset ``at``.

    Raises Refusal unless the code fits in one aligned word, which ensures that a waking thread sees either
    all old or all new bytes.
    """
    word_start = at // WORD * WORD
    offset_in_word = at - word_start
    if offset_in_word + len(code) > WORD:
        raise Refusal(
            f"the vDSO function at {at:#x} cannot be patched: a jump cannot be written there atomically"
        )
    original = image[word_start : word_start + WORD]
    return Patch(
        word_start, original, original[:offset_in_word] + code + original[offset_in_word + len(code) :]
    )
