"""The agent as a host daemon that outlives client connections, and its supporting processes.

A client runs ``relay`` to reach the ``daemon``. ``watchdog`` undoes faults if the daemon is killed, and
``heal`` undoes them on demand. ``state_folder`` locks the state folder for one of these at a time.
``channel`` is the agent's interface to a client connection.
"""
