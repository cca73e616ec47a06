# A Chaos Toolkit experiment with Seatrial's control, probes and actions. Start a network with
# 'seatrial up scenarios/devnet/halves.yaml', then pass this file to 'chaos run' in the same folder.
title: One mesh again after a split
description: Seatrial's actions and probes on a network that is up.
controls:
  - {name: seatrial, provider: {type: python, module: runner.chaostoolkit.controls}}
steady-state-hypothesis:
  title: One mesh
  probes:
    - type: probe
      name: one mesh before
      tolerance: {type: regex, target: verdict, pattern: ^held$}
      provider:
        type: python
        module: runner.chaostoolkit.probes
        func: expect
        arguments: {before: faults, that: connected}
    - type: probe
      name: one mesh again
      tolerance: {type: regex, target: verdict, pattern: ^(held|not due)$}
      provider:
        type: python
        module: runner.chaostoolkit.probes
        func: expect
        arguments: {after: split, within: 15s, that: connected}
    - type: probe
      name: the split took effect and is gone
      tolerance: {type: regex, target: verdict, pattern: ^(held|not due)$}
      provider: {type: python, module: runner.chaostoolkit.probes, func: proved}
method:
  - type: action
    name: split
    provider:
      type: python
      module: runner.chaostoolkit.actions
      func: partition
      arguments: {name: split, for_: 8s, shape: halves}
