"""What a run has shown so far: facts, blocks, processes, logs and the states of the nodes."""
