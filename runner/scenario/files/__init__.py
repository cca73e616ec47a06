"""The other files that a scenario uses: programs, presets, plug-ins and examples."""
