# A release gate for GitLab CI. Add this job to .gitlab-ci.yml.
# Set the CI variable SEATRIAL_SOURCE to git+URL@COMMIT, and add a step that builds your node program or image.
# The job runs the standard gate on network.yaml. See docs/ci.md.
#
# With your own GATE, the baseline is the Git note (refs/notes/gate) of the highest earlier v* tag. Skipped are
# tags of the tested commit, pre-releases (v2.0-rc1), and tags without a note, such as refused releases.
# Artifacts are listed by name, because the rest of runs/ can hold keys.
gate:
  image: python:3.15
  timeout: 150 minutes
  variables:
    NETWORK: network.yaml           # empty if the scenarios of your GATE name their networks
    GATE: ""                        # your own gate file; empty for the standard gate
    GIT_DEPTH: "0"
  script:
    - python3 -m venv /tmp/venv && /tmp/venv/bin/pip install -q "seatrial[evm,grpc,kubernetes] @ $SEATRIAL_SOURCE"
    - apt-get update -qq && apt-get install -y -qq --no-install-recommends e2fsprogs   # for power losses
    - |
      # Seatrial needs the engine's processes and files, which a docker:dind service would hide.
      if grep -Eqs '^[^#]*driver\W+docker' "$NETWORK"; then
        curl -fsSL https://get.docker.com | sh
        if [ -f /sys/fs/cgroup/cgroup.type ]; then   # only an empty cgroup can delegate its controllers
          mkdir -p /sys/fs/cgroup/job
          xargs -rn1 </sys/fs/cgroup/cgroup.procs >/sys/fs/cgroup/job/cgroup.procs || true
        fi
        # The builds folder is a volume: overlayfs cannot be nested.
        setsid dockerd --data-root "$CI_PROJECT_DIR.docker" >/tmp/dockerd.log 2>&1 </dev/null &
        timeout 60 sh -c 'until docker info >/dev/null 2>&1; do sleep 1; done' || { cat /tmp/dockerd.log; exit 1; }
      fi
    - |
      if grep -Eqs '^[^#]*driver\W+kubernetes' "$NETWORK"; then
        arch=$(dpkg --print-architecture)
        curl -fsSLo /usr/local/bin/kubectl "https://dl.k8s.io/release/v1.34.1/bin/linux/$arch/kubectl"
        chmod +x /usr/local/bin/kubectl
        curl -fsSL "https://get.helm.sh/helm-v3.19.0-linux-$arch.tar.gz" | tar -xzC /usr/local/bin --strip-components=1 "linux-$arch/helm"
      fi
    # Build your node program or image here.
    - |
      git fetch -q origin '+refs/tags/*:refs/tags/*' '+refs/notes/gate*:refs/notes/gate*'
      BASELINE=none
      for tag in $(git tag --list 'v*' --merged HEAD --no-contains HEAD --sort=-version:refname); do
        case $tag in *-*) continue;; esac
        if git notes --ref=gate show "$tag^{commit}" >previous-gate.json 2>/dev/null; then BASELINE=previous-gate.json; break; fi
      done
      /tmp/venv/bin/seatrial gate ${GATE:+"$GATE" --baseline "$BASELINE"} ${NETWORK:+--network "$NETWORK"} \
        --allow-exec --jobs auto --junit runs/junit.xml
    - |
      if [ -n "$CI_COMMIT_TAG" ] && [ -n "$GATE" ]; then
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
