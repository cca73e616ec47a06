# A release gate for GitLab CI. Add this job to .gitlab-ci.yml.
# Set the CI variable SEATRIAL_SOURCE to git+URL@COMMIT, add a step that builds your node program, and
# replace scenarios/gates/launch.yaml with your gate file. See docs/ci.md.
#
# The baseline is the Git note (refs/notes/gate) of the highest earlier v* tag. Skipped are tags of the tested
# commit, pre-releases (v2.0-rc1), and tags without a note, such as refused releases.
# Artifacts are listed by name, because the rest of runs/ can hold keys.
gate:
  image: python:3.13
  timeout: 150 minutes
  variables: {GIT_DEPTH: "0"}
  script:
    - python3 -m venv /tmp/venv && /tmp/venv/bin/pip install -q "seatrial @ $SEATRIAL_SOURCE"
    - |
      git fetch -q origin '+refs/tags/*:refs/tags/*' '+refs/notes/gate*:refs/notes/gate*'
      BASELINE=none
      for tag in $(git tag --list 'v*' --merged HEAD --no-contains HEAD --sort=-version:refname); do
        case $tag in *-*) continue;; esac
        if git notes --ref=gate show "$tag^{commit}" >previous-gate.json 2>/dev/null; then BASELINE=previous-gate.json; break; fi
      done
      /tmp/venv/bin/seatrial gate scenarios/gates/launch.yaml --baseline "$BASELINE" --jobs auto --junit runs/junit.xml
    - |
      if [ -n "$CI_COMMIT_TAG" ]; then
        git fetch -q origin '+refs/notes/gate*:refs/notes/gate*'
        git -c user.name=gate -c user.email=gate@localhost notes --ref=gate add -f -F runs/*/gate.json HEAD
        git push -q origin refs/notes/gate
      fi
  after_script:
    - mkdir -p runs && /tmp/venv/bin/seatrial heal runs
  artifacts:
    when: always
    reports: {junit: runs/junit.xml}
    paths:
      - runs/junit.xml
      - runs/*/gate.json
      - runs/*/definition.json
      - runs/*/charts.json
      - runs/*/evidence.json*
      - runs/*/summary.md
      - runs/*/report.html
      - runs/*/attempts
      - runs/*/trials/*/journal.jsonl*
      - runs/*/trials/*/scenario.yaml
      - runs/*/trials/*/plan.json
      - runs/*/trials/*/inputs.json
      - runs/*/trials/*/verdict.json
      - runs/*/trials/*/report.html
      - runs/*/trials/*/junit.xml
      - runs/*/trials/*/picture.svg
      - runs/*/trials/*/chaostoolkit-journal.json
