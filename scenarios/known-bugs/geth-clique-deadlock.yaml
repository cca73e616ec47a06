seatrial: 2
name: geth-clique-deadlock
about: Partition four signers so that both forks reach the same total difficulty. The chain must resume after the heal.
network: ../geth/network.yaml
timeline:
  # The signers take turns in the order g4, g2, g1, g3. After an even height, one side signs one block in turn
  # (difficulty 2), and the other side signs two blocks out of turn (difficulty 1 each).
  - {when: height >= 8, within: 60s, for: 10s, partition: {sides: [[g4, g2], [g1, g3]]}, name: split}
  # Without the reset, TCP would deliver the block announcements after the heal.
  - {at: split + 8s, reset: {between: [split.a, split.b]}}
