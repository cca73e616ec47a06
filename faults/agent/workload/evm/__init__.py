"""The clients of an EVM chain: signed writes, and the contract load that compares execution."""
