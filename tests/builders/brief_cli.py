"""The command line, with trials that end once their network has recovered instead of at its deadline.

``--brief`` would also end them at the first violation, and cut their own ``after`` windows short. A gate's
long trial lasts as long as the gate, but has no minimum.
"""

import sys
from dataclasses import replace

COMMAND = [sys.executable, "-m", "tests.builders.brief_cli"]

if __name__ == "__main__":
    from runner.cli.main import main

    if {"run", "replay"}.intersection(sys.argv[1:2]):
        from runner.cli.shared.trial_results import TrialOptions

        as_given = TrialOptions.engine.fget
        TrialOptions.engine = property(lambda options: replace(as_given(options), watches_deadline=False))
    if sys.argv[1:2] == ["gate"]:
        from runner.api.campaign_session import Session

        shared = Session.trial_options
        Session.trial_options = lambda session, **given: replace(shared(session, **given), watch_s=0.0)
    main()
