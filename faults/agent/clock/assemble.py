"""Generate each architecture's ``blob.py`` from its ``blob.S``.

Run ``python -m faults.agent.clock.assemble`` after editing a blob. It needs binutils, and cross binutils for
other architectures (Debian: binutils-aarch64-linux-gnu). The agent needs neither.
"""

from __future__ import annotations

import base64
import platform
import shutil
import subprocess
import tempfile
from pathlib import Path

HERE = Path(__file__).parent
PARTS = {
    "x86_64": ("clock_gettime", "gettimeofday", "time"),
    "aarch64": ("clock_gettime", "gettimeofday"),
}


def tools(machine: str) -> list[str]:
    """Return the names of as, ld, objcopy and nm for an architecture."""
    prefix = "" if machine == platform.machine() else f"{machine}-linux-gnu-"
    return [prefix + name for name in ("as", "ld", "objcopy", "nm")]


def assemble(machine: str) -> tuple[bytes, dict[str, int]]:
    """Assemble an architecture's blob; return the flat binary and its symbol offsets.

    Raises FileNotFoundError, naming the program, if a tool is missing.
    """
    for tool in tools(machine):
        if shutil.which(tool) is None:
            raise FileNotFoundError(f"{tool} is missing: install binutils")
    assembler, linker, objcopy, nm = tools(machine)
    # The labels of ``blob.S`` to export: its sections, and two for each patched vDSO function.
    functions = PARTS[machine]
    stubs = [f"stub_{function}" for function in functions]
    originals = [f"original_{function}" for function in functions]
    names = ["index", "saved", "ring", "code", *stubs, *originals, "end"]
    with tempfile.TemporaryDirectory() as folder:
        obj, elf, flat = (f"{folder}/{name}" for name in ("blob.o", "blob.elf", "blob.bin"))
        # Assemble, link at address 0 so that symbol addresses are offsets, and extract the raw code.
        for argv in (
            [assembler, "-o", obj, str(HERE / machine / "blob.S")],
            [linker, "-Ttext=0", "-e", "0", "-o", elf, obj],
            [objcopy, "-O", "binary", "-j", ".text", elf, flat],
        ):
            subprocess.run(argv, check=True)
        nm_output = subprocess.run([nm, elf], check=True, capture_output=True, text=True).stdout
        symbols = {name: int(value, 16) for value, _, name in map(str.split, nm_output.splitlines())}
        return Path(flat).read_bytes(), {name: symbols[name] for name in names}


def module(code: bytes, symbols: dict[str, int]) -> str:
    """Return the source text of ``blob.py``."""
    encoded = base64.b64encode(code).decode()
    code_rows = "\n".join(f'    "{encoded[i : i + 100]}"' for i in range(0, len(encoded), 100))
    symbol_rows = "\n".join(f'    "{name}": {value},' for name, value in symbols.items())
    return (
        '"""The assembled ``blob.S``, by ``python -m faults.agent.clock.assemble``; not for editing."""\n\n'
        "from __future__ import annotations\n\nimport base64\n\n"
        f"CODE = base64.b64decode(\n{code_rows}\n)\n\nSYMBOLS = {{\n{symbol_rows}\n}}\n"
    )


if __name__ == "__main__":
    for machine in PARTS:
        (HERE / machine / "blob.py").write_text(module(*assemble(machine)))
