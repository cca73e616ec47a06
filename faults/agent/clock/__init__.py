"""Clock skew for running, unmodified processes, injected by patching their vDSO.

Healing restores the vDSO byte for byte. ``Keeper``, the handle of the clock tracer, is the whole interface;
``available()`` reports whether this host supports it. The package needs only the standard library and runs on
Linux on x86-64 and aarch64. It skews CLOCK_REALTIME, CLOCK_REALTIME_COARSE, CLOCK_TAI, ``gettimeofday`` and
``time``.

The skew does not affect 32-bit programs, direct system calls (reported only if no file of the program
contains the vDSO symbol name), absolute timeouts inside the kernel, or file timestamps. A traced process
cannot be debugged, cannot debug its children, and gains no privileges from setuid programs unless the clock
tracer has CAP_SYS_PTRACE. Each signal and fork costs it a ptrace stop of about 0.1 ms.
"""

from faults.agent.clock.errors import Refusal
from faults.agent.clock.skew_parameters import Line
from faults.agent.clock.tracer_client import Keeper
from faults.agent.clock.vdso_patch import available

__all__ = ["Keeper", "Line", "Refusal", "available"]
