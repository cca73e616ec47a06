"""Wrappers for ptrace(2) and its register set requests."""

from __future__ import annotations

import ctypes
import os
from typing import TypeVar

_GETREGSET, _SETREGSET, SEIZE = 0x4204, 0x4205, 0x4206

_libc = ctypes.CDLL(None, use_errno=True)
_libc.ptrace.restype = ctypes.c_long
_libc.ptrace.argtypes = [ctypes.c_long, ctypes.c_long, ctypes.c_void_p, ctypes.c_void_p]

Set = TypeVar("Set", bound="ctypes.Structure | ctypes.c_int")


class _Iovec(ctypes.Structure):
    """``struct iovec``."""

    _fields_ = [("base", ctypes.c_void_p), ("size", ctypes.c_size_t)]


def ptrace(request: int, tid: int, address: int = 0, data: int = 0) -> None:
    """Make a ptrace request. Raises OSError with the kernel's errno."""
    if _libc.ptrace(request, tid, ctypes.c_void_p(address), ctypes.c_void_p(data)) == -1:
        code = ctypes.get_errno()
        raise OSError(code, os.strerror(code))


def get_register_set(tid: int, kind: int, into: Set) -> Set:
    """Fill ``into`` with a set of registers of a stopped tracee (``kind``: NT_ constant), and return it."""
    iovec = _Iovec(ctypes.addressof(into), ctypes.sizeof(into))
    ptrace(_GETREGSET, tid, kind, ctypes.addressof(iovec))
    return into


def set_register_set(tid: int, kind: int, values: ctypes.Structure | ctypes.c_int) -> None:
    """Write a set of registers of a stopped tracee."""
    iovec = _Iovec(ctypes.addressof(values), ctypes.sizeof(values))
    ptrace(_SETREGSET, tid, kind, ctypes.addressof(iovec))
