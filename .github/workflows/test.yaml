name: test

on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  quick:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-go@v6
        with:
          go-version-file: go.mod
      - run: make check

  root:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # the upgrade tests build the releases
      - uses: actions/setup-go@v6
        with:
          go-version-file: go.mod
      - run: sudo --preserve-env=HOME env "PATH=$PATH" .ci/run
      - name: Let the job save Go's caches
        if: always()
        run: sudo chown -R "$USER" "$(go env GOCACHE)" "$(go env GOMODCACHE)"

  nightly:
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    runs-on: ubuntu-24.04
    timeout-minutes: 240
    strategy:
      fail-fast: false
      matrix:
        include:
          - target: e2e-long
          - target: gossip-scale
          - target: fuzz
          - target: chaos
          - target: torture
          - target: simulate
          - target: vulncheck
          - target: conformance
            focus: '\[sig-(api-machinery|apps|architecture|auth|cli|instrumentation|network|scheduling|storage)\].*\[Conformance\]'
          - target: conformance # five of these tests are known to fail: docs/reference/conformance.md
            focus: '\[sig-node\].*\[Conformance\]'
            may-fail: true
    continue-on-error: ${{ matrix.may-fail == true }}
    env:
      TARGET: ${{ matrix.target }}
      FOCUS: ${{ matrix.focus }}
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0
      - uses: actions/setup-go@v6
        with:
          go-version-file: go.mod
          cache: false
      - run: sudo env "PATH=$PATH" make "$TARGET" FOCUS="$FOCUS"
