"""The agent's life on a host: as a daemon that outlives its clients, or as a local agent.

A client runs ``stdio_proxy`` to reach the ``daemon``. ``watchdog`` undoes faults if the daemon is killed, and
``heal`` undoes them on demand. ``state_folder`` locks the state folder for one of these at a time.
``local_startup`` creates the namespaces of a local agent, with ``private_folders`` and ``temp_folders``.
"""
