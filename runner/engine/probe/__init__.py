"""``seatrial probe``: tries observers and workloads against live nodes, without injecting faults."""
