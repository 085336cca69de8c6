# The full run of .ci/run, divided among jobs. test/house/full-run.test.ts checks that together they leave nothing out.
name: Full run

on:
  workflow_call: # by nightly.yml and release.yml
  workflow_dispatch:

permissions:
  contents: read

defaults:
  run:
    shell: bash

jobs:
  parts:
    name: ${{ matrix.parts }}
    runs-on: ubuntu-24.04
    # Leaves a test file that hangs its whole deadline of an hour, so that the log names it.
    timeout-minutes: 150
    env:
      FULL: '1'
      STRICT: '1' # a check that cannot run fails
    strategy:
      fail-fast: false
      matrix:
        parts:
          - test-quick
          - test-rust lint supply fuzz
          - slow-clients
          - slow-membership
          - slow-operations
          - slow-storage
          - slow-rocksdb
          - slow-log
          - slow-lmdb
          - slow-mysql
          - slow-generated
          - slow-rest
          - compatibility
          - life
          - bench
          - sim-seeds
          - sim-small sim-chains
          - accidents
          - canaries
          - chaos linearizability backup
          - tarball start stores samples runtimes openapi examples
    steps:
      - uses: actions/checkout@de0fac2e4500dabe0009e67214ff5f5447ce83dd # v6.0.2
        with:
          persist-credentials: false
          fetch-depth: 0 # upgrade tests build earlier releases from the history
      - uses: actions/setup-node@48b55a011bda9f5d6aeb4c2d9c7362e8dae4041e # v6.4.0
        with:
          node-version: 26
      - uses: actions/cache@27d5ce7f107fe9357f9df03efb73ab90386fccae # v5.0.5
        if: ${{ contains(matrix.parts, 'slow-operations') }}
        with:
          path: target/releases
          key: all-releases-${{ hashFiles('test/real/releases/table.ts') }}
      - run: bash .ci/install-rust
      - run: cargo install cargo-deny@0.19.0 --locked
        if: ${{ contains(matrix.parts, 'supply') }}
      - run: bash .ci/as-root bash .ci/run install ${{ matrix.parts }} | sed 's/^stale canary/::warning::&/'
