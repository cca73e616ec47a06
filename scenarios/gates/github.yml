# A release gate for GitHub Actions. Copy this file to .github/workflows/gate.yml.
# Set SEATRIAL_SOURCE below, and add a step that builds your node program or image.
# The job runs the standard gate on network.yaml. See docs/ci.md.
#
# With your own GATE, the baseline is the Git note (refs/notes/gate) of the highest earlier v* tag. Skipped are
# tags of the tested commit, pre-releases (v2.0-rc1), and tags without a note, such as refused releases.
# Artifacts are listed by name, because the rest of runs/ can hold keys.
#
# A pull request from a fork runs without secrets and CI variables, and with a read-only token.
# Never use pull_request_target here: the job runs the pull request's code as root.
name: gate
on:
  push: {branches: [main], tags: ["v*"]}
  pull_request:
  workflow_dispatch:
concurrency:                        # a new commit cancels its pull request's earlier gate
  group: gate-${{ github.event.pull_request.number || github.run_id }}
  cancel-in-progress: true
permissions: {contents: write}      # to push the note
env:
  SEATRIAL_SOURCE: git+URL@COMMIT   # Seatrial's repository, and a commit or tag
  NETWORK: network.yaml             # empty if the scenarios of your GATE name their networks
  GATE: ""                          # your own gate file; empty for the standard gate
jobs:
  gate:
    runs-on: ubuntu-24.04
    timeout-minutes: 150
    steps:
      - uses: actions/checkout@v4
        with: {fetch-depth: 0}
      - uses: actions/setup-python@v5
        with: {python-version: "3.15"}
      - run: python3 -m venv /tmp/venv && /tmp/venv/bin/pip install -q "seatrial[evm,grpc,kubernetes] @ $SEATRIAL_SOURCE"
      - name: Connect to the cluster, if there is one
        if: github.event_name != 'pull_request' || github.event.pull_request.head.repo.full_name == github.repository
        env: {CONTENT: "${{ secrets.KUBECONFIG }}"}
        run: |
          if [ -n "$CONTENT" ]; then
            (umask 077; printf '%s\n' "$CONTENT" >"$RUNNER_TEMP/kubeconfig")
            echo "KUBECONFIG=$RUNNER_TEMP/kubeconfig" >>"$GITHUB_ENV"
          fi
      # Build your node program or image here.
      - name: Run the gate          # as root, which Docker networks and power loss need
        run: |
          git fetch -q origin '+refs/tags/*:refs/tags/*' '+refs/notes/gate*:refs/notes/gate*'
          BASELINE=none
          for tag in $(git tag --list 'v*' --merged HEAD --no-contains HEAD --sort=-version:refname); do
            case $tag in *-*) continue;; esac
            if git notes --ref=gate show "$tag^{commit}" >previous-gate.json 2>/dev/null; then BASELINE=previous-gate.json; break; fi
          done
          # A pull request, which has a GITHUB_BASE_REF, may leave the node program unchanged.
          sudo -E env "PATH=$PATH" sh -c 'echo $$ >"$RUNNER_TEMP/gate.pid"; exec "$@"' sh \
            /tmp/venv/bin/seatrial gate ${GATE:+"$GATE" --baseline "$BASELINE"} ${NETWORK:+--network "$NETWORK"} \
            --allow-exec ${GITHUB_BASE_REF:+--allow-same} --jobs auto --junit runs/junit.xml --markdown "$GITHUB_STEP_SUMMARY"
      - name: Store the release's baseline
        if: github.ref_type == 'tag' && env.GATE != ''
        run: |
          git fetch -q origin '+refs/notes/gate*:refs/notes/gate*'
          git -c user.name=gate -c user.email=gate@localhost notes --ref=gate add -f -F runs/*/gate.json HEAD
          git push -q origin refs/notes/gate
      - name: Interrupt the gate    # the CI runner cannot signal a process of root
        if: cancelled()
        run: pid=$(cat "$RUNNER_TEMP/gate.pid") && sudo kill "$pid" && timeout 180 tail --pid="$pid" -f /dev/null
      - if: always()
        run: mkdir -p runs && sudo -E env "PATH=$PATH" /tmp/venv/bin/seatrial heal runs
      - if: always()
        run: sudo chown -R "$(id -u)" runs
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
