# A release gate for GitHub Actions. Copy this file to .github/workflows/gate.yml.
# Set the CI variable SEATRIAL_SOURCE to git+URL@COMMIT, add a step that builds your node program, and
# replace scenarios/gates/launch.yaml with your gate file. See docs/ci.md.
#
# The baseline is the Git note (refs/notes/gate) of the highest earlier v* tag. Skipped are tags of the tested
# commit, pre-releases (v2.0-rc1), and tags without a note, such as refused releases.
# Artifacts are listed by name, because the rest of runs/ can hold keys.
name: gate
on:
  push: {branches: [main], tags: ["v*"]}
  workflow_dispatch:
permissions: {contents: write}      # to push the note
jobs:
  gate:
    runs-on: ubuntu-24.04
    timeout-minutes: 150
    steps:
      - uses: actions/checkout@v4
        with: {fetch-depth: 0}
      - run: python3 -m venv /tmp/venv && /tmp/venv/bin/pip install -q "seatrial @ $SEATRIAL_SOURCE"
        env: {SEATRIAL_SOURCE: "${{ vars.SEATRIAL_SOURCE }}"}
      - run: sudo sysctl kernel.apparmor_restrict_unprivileged_userns=0
      - name: Run the gate against the previous release
        run: |
          git fetch -q origin '+refs/tags/*:refs/tags/*' '+refs/notes/gate*:refs/notes/gate*'
          BASELINE=none
          for tag in $(git tag --list 'v*' --merged HEAD --no-contains HEAD --sort=-version:refname); do
            case $tag in *-*) continue;; esac
            if git notes --ref=gate show "$tag^{commit}" >previous-gate.json 2>/dev/null; then BASELINE=previous-gate.json; break; fi
          done
          /tmp/venv/bin/seatrial gate scenarios/gates/launch.yaml --baseline "$BASELINE" --jobs auto --junit runs/junit.xml --markdown "$GITHUB_STEP_SUMMARY"
      - name: Store the release's baseline
        if: github.ref_type == 'tag'
        run: |
          git fetch -q origin '+refs/notes/gate*:refs/notes/gate*'
          git -c user.name=gate -c user.email=gate@localhost notes --ref=gate add -f -F runs/*/gate.json HEAD
          git push -q origin refs/notes/gate
      - if: always()
        run: mkdir -p runs && /tmp/venv/bin/seatrial heal runs
      - if: always()
        uses: actions/upload-artifact@v4
        with:
          name: runs
          path: |
            runs/junit.xml
            runs/*/gate.json
            runs/*/definition.json
            runs/*/charts.json
            runs/*/evidence.json*
            runs/*/summary.md
            runs/*/report.html
            runs/*/attempts
            runs/*/trials/*/journal.jsonl*
            runs/*/trials/*/scenario.yaml
            runs/*/trials/*/plan.json
            runs/*/trials/*/inputs.json
            runs/*/trials/*/verdict.json
            runs/*/trials/*/report.html
            runs/*/trials/*/junit.xml
            runs/*/trials/*/picture.svg
            runs/*/trials/*/chaostoolkit-journal.json
