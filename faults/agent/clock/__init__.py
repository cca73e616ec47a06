"""Clock skew for running, unmodified processes, injected by patching their vDSO.

Healing restores the vDSO byte for byte. The agent uses the package through ``tracer_client``, and
``vdso_patch.available()`` reports whether this host supports it: Linux on x86-64 or aarch64. The skew applies
to CLOCK_REALTIME, CLOCK_REALTIME_COARSE, CLOCK_TAI, ``gettimeofday`` and ``time``.

The skew does not affect 32-bit programs, direct system calls (reported only if no file of the program
contains the vDSO symbol name), absolute timeouts inside the kernel, or file timestamps. A traced process
cannot be debugged, cannot debug its children, and gains no privileges from setuid programs unless the clock
tracer has CAP_SYS_PTRACE. Each signal and fork costs it a ptrace stop of about 0.1 ms.
"""
