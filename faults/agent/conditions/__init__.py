"""Kernel mechanisms that apply fault conditions, with one package per kind of condition.

Each package reconciles the kernel with the desired state, undoes its changes, and reports the host's
capabilities. ``kind`` defines the interface and ``registry`` discovers the kinds: to add one, create a
package here with a module ``kind``. Partitions (``cuts``), like processes and clocks, are handled separately
by the timeline: they are applied first, and all at once.
"""
