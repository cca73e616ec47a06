"""Whether each fault took effect and was healed, as the journal shows it.

Each module evaluates the journal events of one kind of condition or event, and has its thresholds.
``fault_verification`` combines the claims of an occurrence, which is one repetition of a step. Nothing here
does I/O: ``runner.measurements`` sends the requests whose responses become these events.

A fault is verified only if the measurements match the state that the plan asked for. Beyond that:

- Verification fails if the agent reports that the fault disappeared early (a ``lapsed`` event), or if a node
  escapes the fault for more than 1 s by restarting or moving (a ``place`` event).
- A fault has no evidence if a claim was not measured, or if its target had already exited before a kill or
  pause. The ``problems`` of the change that started the fault are quoted as the likely cause, but are not
  evidence.
- If another fault masks a heal, the heal is verified when the other fault ends. A fault without an end is
  active until the final heal starts.
"""
