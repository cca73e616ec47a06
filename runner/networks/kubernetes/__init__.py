"""Support for nodes that are Kubernetes pods.

``api_client`` is the API client and explains its errors. ``pods`` maps pods to nodes, and ``discovery``
discovers them and checks that faults are allowed. ``namespace_lock`` locks the namespace. ``agent_pods``
deploys an agent to each host, ``exec_stream`` is the exec transport, and ``watcher`` detects replaced pods.
``driver`` combines these modules, and ``rbac`` lists the RBAC permissions they need. ``chaos_mesh``
optionally delegates link faults to Chaos Mesh, using the specs that ``chaos_mesh_specs`` builds.
"""
