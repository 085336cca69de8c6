# What takes too long for every change: the full run of .ci/run, fresh seeds, half an hour of faults on real processes, a million keys through a backup.
# Also vulnerabilities that became known in what we ship, though nothing changed here. A failing seed says how to replay it.
name: Nightly

on:
  schedule:
    - cron: '17 2 * * *'
  workflow_dispatch:

permissions:
  contents: read

defaults:
  run:
    shell: bash

jobs:
  full:
    uses: ./.github/workflows/full.yml

  slow:
    name: ${{ matrix.check.name }}
    runs-on: ubuntu-24.04
    timeout-minutes: 300
    env:
      STRICT: '1' # as for a release, so that a runner that lacks a tool shows before the tag
    strategy:
      fail-fast: false
      matrix:
        check:
          - { name: fresh seeds, command: 'npm run sim -- --minutes 100 --processes "$(nproc)"' }
          - { name: properties with a fresh seed, command: 'FULL=1 PROPERTY_SEED=$DAY npm test' }
          - { name: triples of accidents, command: 'FULL=1 npm run part -- accidents --draw $DAY && npm run part -- accidents --triples 30' }
          - { name: sick members, command: 'npm run part -- liveness --states 500' }
          - { name: sequences of requests, command: 'npm run part -- sequences --seeds 3000 && npm run part -- sequences --bugs --seeds 1000' }
          - { name: chaos, command: 'bash .ci/as-root npm run part -- chaos --minutes 30 --seed $DAY' }
          - { name: chaos with fallbacks, command: 'bash .ci/as-root npm run part -- chaos --minutes 30 --nodes 5 --seed $DAY' }
          - { name: histories of atomic keys, command: 'bash .ci/as-root npm run part -- linearizability --minutes 20 --nodes 5 --seed $DAY' }
          - { name: histories with cores, command: 'bash .ci/as-root npm run part -- linearizability --minutes 5 --cores 2 --only kill,pause,cut-off,cut-one-way --seed $DAY' }
          - { name: histories of an upgrade, command: 'bash .ci/as-root npm run part -- linearizability --minutes 5 --upgrade --seed $DAY' }
          - { name: a million keys through a backup, command: 'npm run part -- backup --keys 1000000' }
          - { name: copies of buckets, command: 'COPY_SEEDS=$((DAY * 1000))-$((DAY * 1000 + 999)) npm test -- dist/test/real/copies/buckets.test.js' }
          - { name: dumps of databases, command: 'bash .ci/as-root env COPY_SEEDS=$((DAY * 2000))-$((DAY * 2000 + 1999)) bash .ci/run install copies' }
          - { name: test runners and bundlers, command: 'npm run part -- hosts' }
          - { name: frameworks, command: 'npm run part -- frameworks' }
          - { name: a generated client in Java, command: 'npm run part -- openapi java' }
          - { name: known flaws, command: 'cargo install cargo-deny@0.19.0 --locked && bash .ci/run supply' }
    steps:
      - uses: actions/checkout@de0fac2e4500dabe0009e67214ff5f5447ce83dd # v6.0.2
        with:
          persist-credentials: false
          fetch-depth: 0
      - uses: actions/setup-node@48b55a011bda9f5d6aeb4c2d9c7362e8dae4041e # v6.4.0
        with:
          node-version: 26
      - run: bash .ci/install-rust
      - run: npm ci
      - name: ${{ matrix.check.name }}
        run: |
          export DAY=$(($(date +%s) / 86400))
          ${{ matrix.check.command }}
