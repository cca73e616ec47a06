"""ELF parsing of the vDSO, and access to this process's own copy.

That copy is read once, before it can have been modified, and is the reference against which every target is
compared.
"""

from __future__ import annotations

import functools
import struct
from dataclasses import dataclass

from faults.agent.clock.errors import Refusal

AT_NULL, AT_SYSINFO_EHDR = 0, 33
_PT_LOAD, _PT_DYNAMIC = 1, 2
_DT_HASH, _DT_STRTAB, _DT_SYMTAB, _DT_STRSZ, _DT_GNU_HASH = 4, 5, 6, 10, 0x6FFFFEF5
_MACHINES = {62: "x86-64", 183: "aarch64"}
_SYMBOL = struct.Struct("<IBBHQQ")


@dataclass(frozen=True)
class Vdso:
    """A parsed vDSO: each function's (offset, size) by name, and the end of the loaded segments."""

    functions: dict[str, tuple[int, int]]
    end: int


def parse(image: bytes) -> Vdso:
    """Parse the program headers and dynamic section; section headers may not be mapped.

    Raises Refusal unless the image is a 64-bit ELF for a supported architecture and has a symbol table.
    """
    if image[:4] != b"\x7fELF" or len(image) < 64:
        raise Refusal("its vDSO is not an ELF image")
    machine = struct.unpack_from("<H", image, 18)[0]  # e_machine
    if image[4] != 2 or machine not in _MACHINES:  # class 2 is ELFCLASS64
        raise Refusal(
            f"its vDSO is not built for {' or '.join(_MACHINES.values())} (class {image[4]}, machine "
            f"{machine})"
        )
    try:
        return _parse_function_symbols(image)
    except (struct.error, IndexError, ValueError, KeyError) as e:
        raise Refusal(f"its vDSO cannot be read ({e!r})") from None


def _parse_function_symbols(image: bytes) -> Vdso:
    """Read the function symbols of a 64-bit ELF image, through its program headers and dynamic section."""
    load_bias, loaded_end, dynamic_entry_offsets = _read_segments(image)
    tags = _read_dynamic_tags(image, dynamic_entry_offsets)
    string_table, symbol_table = tags[_DT_STRTAB] - load_bias, tags[_DT_SYMTAB] - load_bias
    functions: dict[str, tuple[int, int]] = {}
    for i in range(_symbol_count(image, tags, load_bias)):
        name_offset, info, _, section, value, size = _SYMBOL.unpack_from(
            image, symbol_table + i * _SYMBOL.size
        )
        is_defined = section != 0
        symbol_type = info & 0xF
        is_function = symbol_type in (0, 2, 10)  # STT_NOTYPE, STT_FUNC or STT_GNU_IFUNC
        if is_defined and is_function and name_offset < tags[_DT_STRSZ]:
            name_start = string_table + name_offset
            name = image[name_start : image.index(b"\0", name_start)].decode()
            functions[name] = (value - load_bias, size)
    return Vdso(functions, loaded_end)


def _read_segments(image: bytes) -> tuple[int, int, range]:
    """Read the program headers of a 64-bit ELF image. Raises ValueError if it has no loadable segment.

    Return the load bias, the offset at which the loadable segments end, and the offsets of the dynamic
    section's entries. Subtracting the load bias converts a virtual address to an offset in the image.
    """
    headers_start = struct.unpack_from("<Q", image, 32)[0]  # e_phoff
    header_size, header_count = struct.unpack_from("<HH", image, 54)  # e_phentsize, e_phnum
    load_bias = None
    loaded_end = 0
    dynamic_start = dynamic_size = 0
    for entry_offset in range(headers_start, headers_start + header_size * header_count, header_size):
        segment_type, _, offset, address, _, file_size, _, _ = struct.unpack_from(
            "<IIQQQQQQ", image, entry_offset
        )
        if segment_type == _PT_LOAD:
            load_bias = address - offset if load_bias is None else load_bias
            loaded_end = max(loaded_end, offset + file_size)
        elif segment_type == _PT_DYNAMIC:
            dynamic_start, dynamic_size = offset, file_size
    if load_bias is None:
        raise ValueError("the ELF image has no loadable segment")
    return load_bias, loaded_end, range(dynamic_start, dynamic_start + dynamic_size, 16)  # 16-byte entries


def _read_dynamic_tags(image: bytes, entry_offsets: range) -> dict[int, int]:
    """Return the value of each ``DT_*`` tag in an ELF dynamic section, whose entries are at these offsets."""
    tags: dict[int, int] = {}
    for entry_offset in entry_offsets:
        tag, value = struct.unpack_from("<QQ", image, entry_offset)
        if tag == 0:  # DT_NULL ends the section
            break
        tags[tag] = value
    return tags


def _symbol_count(image: bytes, tags: dict[int, int], load_bias: int) -> int:
    """Return the number of dynamic symbols, which only the ELF hash tables record.

    ``tags`` has the dynamic section's values. Subtracting ``load_bias`` turns an address into an offset.
    """
    if _DT_HASH in tags:
        count: int = struct.unpack_from("<I", image, tags[_DT_HASH] - load_bias + 4)[0]  # nchain
        return count
    return _gnu_hash_symbol_count(image, table_start=tags[_DT_GNU_HASH] - load_bias)


def _gnu_hash_symbol_count(image: bytes, table_start: int) -> int:
    """Return the number of dynamic symbols, by finding the last one in a GNU hash table."""
    # The table has a 16-byte header, a Bloom filter of 8-byte words, then 4-byte buckets and chain entries.
    bucket_count, first_hashed, bloom_words, _ = struct.unpack_from("<IIII", image, table_start)
    buckets_start = table_start + 16 + bloom_words * 8
    chains_start = buckets_start + bucket_count * 4
    # Each bucket holds the index of its chain's first symbol, so the highest one begins the last chain.
    symbol = max(struct.unpack_from(f"<{bucket_count}I", image, buckets_start), default=0)
    if symbol < first_hashed:  # all buckets are empty, so there are only the unhashed symbols
        return int(first_hashed)
    while True:
        (chain_entry,) = struct.unpack_from("<I", image, chains_start + (symbol - first_hashed) * 4)
        if chain_entry & 1:  # the lowest bit marks the end of a chain
            return int(symbol) + 1
        symbol += 1


def address_in(auxv: bytes) -> int:
    """Return the vDSO address from the contents of ``/proc/PID/auxv``, or 0 if there is none.

    Raises Refusal for a 32-bit process.
    """
    whole_entries_size = len(auxv) - len(auxv) % 16
    for tag, value in struct.iter_unpack("<QQ", auxv[:whole_entries_size]):
        if tag == AT_SYSINFO_EHDR:
            return int(value)
        if tag == AT_NULL:
            return 0
    # The tag was not found among 64-bit entries, so try the 32-bit layout.
    entries_32_bit = struct.iter_unpack("<II", auxv[: len(auxv) - len(auxv) % 8])
    if any(tag == AT_SYSINFO_EHDR for tag, _ in entries_32_bit):
        raise Refusal("it is a 32-bit program; clock skew supports only 64-bit programs")
    return 0


@functools.cache
def own_vdso() -> tuple[int, bytes]:
    """Return the address and bytes of this process's vDSO, cached at the first call.

    Raises Refusal if no vDSO is mapped.
    """
    with open("/proc/self/maps") as maps:
        for row in maps:
            if row.rstrip().endswith("[vdso]"):
                start, stop = (int(part, 16) for part in row.split()[0].split("-"))
                with open("/proc/self/mem", "rb", 0) as memory:
                    memory.seek(start)
                    return start, memory.read(stop - start)
    raise Refusal("this kernel maps no vDSO (vdso=0 on its command line, or an emulator)")
