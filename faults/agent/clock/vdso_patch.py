"""Patching and restoring the vDSO in one address space.

The caller must ensure that no thread is executing the bytes that change (see ptrace_stops.py). All access
goes through /proc/PID/mem, whose descriptor is bound to the address space that existed when it was opened.
After an exec or exit, reads and writes raise ``ProcessGone`` and never reach another program.
"""

from __future__ import annotations

import contextlib
import functools
import os
import struct
import time
from collections.abc import Mapping
from dataclasses import dataclass

from faults.agent.clock import vdso
from faults.agent.clock.architecture import WORD, HookLayout, Patch
from faults.agent.clock.errors import ProcessGone, Refusal
from faults.agent.clock.ptrace_calls import SEIZE, ptrace
from faults.agent.clock.skew_parameters import BLOCK, SECOND, Line
from faults.agent.clock.supported_architectures import current_architecture

MAGIC = b"SEATRIAL"
RING = 4
_SAVED = struct.Struct("<II8s")
_LENGTH_FIELD_OFFSET = 12
"""The offset at which the blob stores its own length, as a 32-bit integer."""


@dataclass(frozen=True)
class PatchPlan:
    """The injected code and patches for this kernel's vDSO. Offsets are relative to the vDSO image.

    ``relocated_boundaries`` maps each instruction boundary within the overwritten bytes to the relocated
    instruction in the injected code. None means that a thread at that offset must run past it before
    patching.
    """

    image: bytes
    blob_offset: int
    blob: bytes
    symbols: Mapping[str, int]
    patches: tuple[Patch, ...]
    relocated_boundaries: dict[int, int | None]


@functools.cache
def patch_plan() -> PatchPlan:
    """Compute the patch from this process's vDSO, which every target's must equal. Raises Refusal.

    The patch consists of the injected code (the blob) and a jump at the entry of each time function. The jump
    leads to the function's stub in the blob, and a trampoline there leads back to the original code.
    """
    architecture = current_architecture()
    _, image = vdso.own_vdso()
    parsed_vdso = vdso.parse(image)
    # The blob goes into the unused space after the loaded segments, rounded up to 64 bytes.
    blob_offset = (parsed_vdso.end + 63) // 64 * 64
    if blob_offset + len(architecture.code) > len(image):
        free_bytes = max(0, len(image) - blob_offset)
        raise Refusal(
            f"this kernel's vDSO has {free_bytes} free bytes, but clock skew needs {len(architecture.code)}"
        )
    blob, symbols = bytearray(architecture.code), architecture.symbols
    patches: list[Patch] = []
    relocated_offsets: dict[int, int | None] = {}
    for i, function in enumerate(architecture.functions):
        if function.name not in parsed_vdso.functions:
            raise Refusal(f"this kernel's vDSO has no {function.name}, so clock skew is unavailable")
        stub, trampoline = symbols[f"stub_{function.part}"], symbols[f"original_{function.part}"]
        entry, size = parsed_vdso.functions[function.name]
        layout = HookLayout(
            entry, size, stub=blob_offset + stub, trampoline=blob_offset + trampoline, call=function.call
        )
        hook = architecture.enter(image, layout)  # builds the jump and the trampoline
        relocated_offsets.update(hook.relocated_boundaries)
        blob[trampoline : trampoline + len(hook.trampoline)] = hook.trampoline
        blob[stub : stub + len(hook.first)] = hook.first  # the stub's new first bytes, if it needs any
        patches.append(hook.patch)
        # Store the overwritten word in the blob, so that any tracer can undo the patch.
        saved_word_offset = symbols["saved"] + i * _SAVED.size
        _SAVED.pack_into(blob, saved_word_offset, hook.patch.at, 0, hook.patch.original)
    return PatchPlan(image, blob_offset, bytes(blob), symbols, tuple(patches), relocated_offsets)


def _tai_ahead() -> int:
    """Return CLOCK_TAI - CLOCK_REALTIME in ns, rounded to whole seconds."""
    ahead = time.clock_gettime_ns(time.CLOCK_TAI) - time.clock_gettime_ns(time.CLOCK_REALTIME)
    return round(ahead / SECOND) * SECOND


def _auxv(pid: int) -> bytes:
    """Read the auxiliary vector of a process; empty if it is no longer readable."""
    try:
        with open(f"/proc/{pid}/auxv", "rb") as file:
            return file.read()
    except OSError:
        return b""


class Target:
    """The current address space of process ``pid``. Close it, or use it as a context manager.

    Raises Refusal for a 32-bit process, a missing vDSO or denied access, and ProcessGone if the process has
    exited.
    """

    def __init__(self, pid: int) -> None:
        self.pid = pid
        try:
            self._memory = os.open(f"/proc/{pid}/mem", os.O_RDWR | os.O_CLOEXEC)
        except (FileNotFoundError, ProcessLookupError):
            raise ProcessGone from None
        except PermissionError:
            raise Refusal(
                "its memory is not writable; run as the same user, or with CAP_SYS_PTRACE and "
                "CAP_DAC_OVERRIDE"
            ) from None
        except OSError as e:
            raise Refusal(f"its memory cannot be opened ({e.strerror})") from None
        try:
            self.base = self._find_vdso_address()
        except BaseException:
            self.close()
            raise

    def _find_vdso_address(self) -> int:
        """Return the address of the process's vDSO. Raises ProcessGone or Refusal."""
        auxv = _auxv(self.pid)
        if not any(auxv[:16]):  # exited, or in an exec that has not yet written the first entry
            raise ProcessGone
        base = vdso.address_in(auxv)
        if not base:
            raise Refusal("the process has no vDSO")
        return base

    def __enter__(self) -> Target:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        """Close /proc/PID/mem, leaving the memory unchanged."""
        if self._memory >= 0:
            os.close(self._memory)
            self._memory = -1

    # -- memory access

    def peek(self, address: int, size: int) -> bytes:
        """Read up to ``size`` bytes at an absolute address; empty if it is unmapped."""
        try:
            return os.pread(self._memory, size, address)
        except OSError:
            return b""

    def read(self, offset: int, size: int) -> bytes:
        """Read ``size`` bytes of the vDSO. Raises ProcessGone, or Refusal if the vDSO is unmapped."""
        data = self.peek(self.base + offset, size)
        if len(data) == size:
            return data
        if not _auxv(self.pid):  # an exiting process loses its memory before its pid disappears
            raise ProcessGone
        try:
            # EOF means that the address space is gone, whereas an unmapped address gives an error.
            if os.pread(self._memory, size, self.base + offset) == b"":
                raise ProcessGone
        except OSError:
            pass
        raise Refusal("it has unmapped or moved its vDSO")

    def write(self, offset: int, data: bytes) -> None:
        """Write into the vDSO. Raises ProcessGone, Refusal."""
        try:
            if os.pwrite(self._memory, data, self.base + offset) != len(data):
                raise ProcessGone
        except OSError as e:
            raise Refusal(f"its vDSO cannot be written ({e.strerror})") from None

    def image(self) -> bytes:
        """Read the whole vDSO."""
        return self.read(0, len(patch_plan().image))

    # -- patch state

    def patched(self) -> bool:
        """Return whether the injected code is installed. The jumps may be missing if a tracer died midway."""
        # The injected code begins with a magic marker.
        return self.read(patch_plan().blob_offset, len(MAGIC)) == MAGIC

    def check(self) -> bool:
        """Return whether the vDSO is patched. Raises Refusal if it has any other modification."""
        plan = patch_plan()
        image = self.image()
        if image == plan.image:
            return False
        # The injected code begins with a magic marker.
        is_patched = image[plan.blob_offset : plan.blob_offset + len(MAGIC)] == MAGIC
        if is_patched:
            image = self._without_patch(image)
        if image != plan.image:
            first_difference = next(
                i for i, (actual, expected) in enumerate(zip(image, plan.image)) if actual != expected
            )
            raise Refusal(
                f"its vDSO differs from the kernel's at {first_difference:#x}: a debugger or another tool "
                "has modified it"
            )
        return is_patched

    def _header(self, image: bytes) -> tuple[int, list[tuple[int, bytes]]]:
        """Return the injected code's length and the original words that the jumps overwrote.

        Each word is paired with its offset in the patched vDSO ``image``. Every version of the injected code
        (the blob) stores these values at the same offsets. Raises Refusal if they point outside the image.
        """
        blob_offset = patch_plan().blob_offset
        saved_start = blob_offset + patch_plan().symbols["saved"]
        (length,) = struct.unpack_from("<I", image, blob_offset + _LENGTH_FIELD_OFFSET)
        saved = image[saved_start : saved_start + len(patch_plan().patches) * _SAVED.size]
        saved_words = [(offset, word) for offset, _, word in _SAVED.iter_unpack(saved)]
        if length > len(image) - blob_offset or any(offset > len(image) - WORD for offset, _ in saved_words):
            raise Refusal("Seatrial's patch in its vDSO is corrupt")
        return length, saved_words

    def _without_patch(self, image: bytes) -> bytes:
        """Return a copy of a patched vDSO image with the jumps and the injected code reverted."""
        blob_offset = patch_plan().blob_offset
        length, saved_words = self._header(image)
        clean = bytearray(image)
        for offset, word in saved_words:
            clean[offset : offset + WORD] = word
        clean[blob_offset : blob_offset + length] = patch_plan().image[blob_offset : blob_offset + length]
        return bytes(clean)

    def extent(self) -> tuple[int, int]:
        """Return the absolute start and end addresses of the injected code."""
        start = self.base + patch_plan().blob_offset
        length_field = self.read(patch_plan().blob_offset + _LENGTH_FIELD_OFFSET, 4)
        (length,) = struct.unpack("<I", length_field)
        return start, start + length

    def has_jumps(self) -> bool:
        """Return whether all function entries jump to the injected code."""
        return all(self.read(patch.at, WORD) == patch.jumping for patch in patch_plan().patches)

    def untouched(self) -> bool:
        """Return whether the vDSO is identical to the kernel's original."""
        return self.image() == patch_plan().image

    def line(self) -> Line:
        """Read the active clock skew parameters from the injected code. Valid only if the vDSO is patched."""
        return Line.unpack(self._read_block(self._active_block_index()))

    def _active_block_index(self) -> int:
        """Read which slot of the ring of skew parameters in the injected code is active."""
        return self.read(patch_plan().blob_offset + patch_plan().symbols["index"], 1)[0] % RING

    def _read_block(self, index: int) -> bytes:
        """Read one slot of the ring of skew parameters, which is in the injected code."""
        return self.read(
            patch_plan().blob_offset + patch_plan().symbols["ring"] + index * BLOCK.size, BLOCK.size
        )

    # -- changes

    def write_blob(self, line: Line) -> None:
        """Inject the clock skew code with the parameters ``line``, without redirecting any function yet."""
        # The code (the blob) has a ring buffer of parameter blocks. These parameters go into the first block.
        blob = bytearray(patch_plan().blob)
        ring = patch_plan().symbols["ring"]
        tai_offset_ns = _tai_ahead()  # CLOCK_TAI minus CLOCK_REALTIME
        blob[ring : ring + BLOCK.size] = line.pack(tai_offset_ns)
        self.write(patch_plan().blob_offset, bytes(blob))

    def update(self, line: Line) -> bool:
        """Switch all threads to the skew parameters ``line``; return False if they were already active.

        The injected code has a ring buffer of parameter blocks, and the index of the active one. The switch
        is atomic, because the next block is filled first and then activated by writing that one-byte index.
        """
        active_index = self._active_block_index()
        block = line.pack(_tai_ahead())
        if self._read_block(active_index) == block:
            return False
        next_index = (active_index + 1) % RING
        plan = patch_plan()
        self.write(plan.blob_offset + plan.symbols["ring"] + next_index * BLOCK.size, block)
        self.write(plan.blob_offset + plan.symbols["index"], bytes([next_index]))
        return True

    def install_jumps(self) -> None:
        """Redirect the vDSO's clock functions to the injected code."""
        for patch in patch_plan().patches:
            self.write(patch.at, patch.jumping)

    def remove_jumps(self) -> None:
        """Restore the function entries. The injected code stays for threads that are still executing it."""
        _, saved_words = self._header(self.image())
        for offset, original_word in saved_words:
            self.write(offset, original_word)

    def wipe(self) -> None:
        """Erase the injected code.

        The magic marker goes last, so that a partly erased blob is still recognized.
        """
        blob_offset = patch_plan().blob_offset
        start, stop = self.extent()
        clean = patch_plan().image[blob_offset : blob_offset + stop - start]
        self.write(blob_offset + len(MAGIC), clean[len(MAGIC) :])
        self.write(blob_offset, clean[: len(MAGIC)])


def available() -> tuple[bool, str]:
    """Return whether this host supports clock skew and, if not, a reason for the user."""
    try:
        patch_plan()
        with contextlib.suppress(FileNotFoundError), open("/proc/sys/kernel/yama/ptrace_scope") as scope:
            if scope.read().strip() == "3":
                raise Refusal(
                    "kernel.yama.ptrace_scope is 3: this machine forbids ptrace until it is rebooted"
                )
        with contextlib.suppress(ProcessLookupError):  # any other error is a ban, such as a seccomp filter's
            ptrace(SEIZE, 0)
        with Target(os.getpid()) as own_process:
            own_process.write(0, own_process.read(0, 1))  # test that a vDSO is writable
    except (Refusal, ProcessGone, OSError) as e:
        return False, str(e)
    return True, ""
