"""The facts that nodes reported in a trial, and those that their preset declares."""

from runner.scenario.observers.observe import facts_of, preset


def promised(name):
    """The facts of a preset."""
    return facts_of(preset(name).queries)


def reported_facts(trial):
    """Return fact → all reported values as text. 'None' means that a node stopped reporting the fact."""
    found = {}
    for sample in trial.events("sample"):
        for node in sample["nodes"].values():
            for name, value in node.get("facts", {}).items():
                if not name.startswith("graph"):
                    found.setdefault(name, set()).add(str(value))
    return found


def changed(trial):
    """Return the facts whose value changed on some node."""
    found = {}
    for sample in trial.events("sample"):
        for node, entry in sample["nodes"].items():
            for name, value in entry.get("facts", {}).items():
                if value is not None and not name.startswith("graph"):
                    found.setdefault((name, node), set()).add(str(value))
    return {name for (name, _), values in found.items() if len(values) > 1}
