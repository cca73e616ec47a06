"""The load generator: sends requests to nodes during faults and reads the writes back afterwards.

The monitor process forks the generator for the first workload and talks to it through ``generator_client``,
so observation and load generation never block each other. This package schedules requests and classifies
responses; it does not judge the network. Standard library only.
"""
