# Runners are named by their version: the tools behind a label such as `latest` change under us. docs/internals/releasing.md says
# what a newer one needs.
name: CI

on:
  push:
    branches: [main]
  pull_request:
  workflow_call: # by release.yml

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: true

permissions:
  contents: read

defaults:
  run:
    shell: bash

jobs:
  # The two commands of the README, as a newcomer types them.
  commands:
    name: ${{ matrix.os }}
    runs-on: ${{ matrix.os }}
    # Linux needs about half an hour on two cores. Elsewhere, each of the many processes takes longer to start.
    timeout-minutes: 120
    strategy:
      fail-fast: false
      matrix:
        os: [ubuntu-24.04, macos-15, windows-2022]
    steps:
      - uses: actions/checkout@de0fac2e4500dabe0009e67214ff5f5447ce83dd # v6.0.2
        with:
          persist-credentials: false
      - uses: actions/setup-node@48b55a011bda9f5d6aeb4c2d9c7362e8dae4041e # v6.4.0
        with:
          node-version: 26
          cache: npm
      - run: bash .ci/install-rust
      - uses: actions/cache@27d5ce7f107fe9357f9df03efb73ab90386fccae # v5.0.5
        with:
          path: |
            ~/.cargo/registry
            target
          key: native-${{ matrix.os }}-${{ hashFiles('Cargo.lock', '.ci/rust-version') }}
      - run: npm ci
      - name: npm start, put and get a value, stop
        run: npm run part -- start
      - run: npm run test:all

  # Installed by whoever has nothing but the repository's address.
  git-url:
    name: git URL, npm ${{ matrix.npm }}
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    strategy:
      fail-fast: false
      matrix:
        npm: [11, 12]
    steps:
      - uses: actions/checkout@de0fac2e4500dabe0009e67214ff5f5447ce83dd # v6.0.2
        with:
          persist-credentials: false
          fetch-depth: 0
      - uses: actions/setup-node@48b55a011bda9f5d6aeb4c2d9c7362e8dae4041e # v6.4.0
        with:
          node-version: 26
      - run: bash .ci/install-rust
      - run: npm install --global npm@${{ matrix.npm }}
      - name: Install and run it
        run: |
          mkdir "$RUNNER_TEMP/user" && cd "$RUNNER_TEMP/user" && npm init --yes
          npm install ${{ matrix.npm == 12 && '--allow-git=all' || '' }} "git+file://$GITHUB_WORKSPACE"
          npx rotunda dev --nodes 1 --stop-with-parent < <(sleep 20) | tee said
          grep '^Ready to serve' said

  # The image of the manual, built from the sources and used.
  image:
    name: image on ${{ matrix.os }}
    runs-on: ${{ matrix.os }}
    timeout-minutes: 40
    strategy:
      fail-fast: false
      matrix:
        os: [ubuntu-24.04, ubuntu-24.04-arm]
    steps:
      - uses: actions/checkout@de0fac2e4500dabe0009e67214ff5f5447ce83dd # v6.0.2
        with:
          persist-credentials: false
      - run: docker build --tag rotunda --file examples/deployment/Dockerfile .
      - name: Start three nodes, write through one and read through another
        working-directory: examples/deployment
        timeout-minutes: 5
        run: |
          head -c 32 /dev/urandom | base64 > secret && chmod 400 secret && sudo chown 1000 secret
          docker compose up --wait
          token="$(docker compose exec -T a rotunda token create root --scope admin --secret-file /run/secrets/rotunda)"
          curl --fail-with-body --oauth2-bearer "$token" -X PUT --data-binary milk http://127.0.0.1:7400/v1/kv/carts/alice
          test "$(curl --fail --retry 5 --retry-all-errors --oauth2-bearer "$token" http://127.0.0.1:7402/v1/kv/carts/alice)" = milk

  # Everything that CONTRIBUTING asks for, with its linters, the simulator and the tarball.
  everything:
    name: everything
    runs-on: ubuntu-24.04
    # Above the time after which .ci/run kills a part that hangs, so that its report is printed.
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@de0fac2e4500dabe0009e67214ff5f5447ce83dd # v6.0.2
        with:
          persist-credentials: false
          fetch-depth: 0 # upgrade tests build earlier releases from the history
      - uses: actions/setup-node@48b55a011bda9f5d6aeb4c2d9c7362e8dae4041e # v6.4.0
        with:
          node-version: 26
      - uses: actions/cache@27d5ce7f107fe9357f9df03efb73ab90386fccae # v5.0.5
        with:
          path: target/releases
          key: releases-${{ hashFiles('test/real/releases/table.ts') }}
      - run: bash .ci/install-rust
      - run: cargo install cargo-deny@0.19.0 --locked
      - run: bash .ci/as-root bash .ci/run

  # One set of binaries for each platform, made in the oldest environment that Node itself supports there.
  prebuild:
    name: prebuild ${{ matrix.target }}
    runs-on: ${{ matrix.os }}
    # This RocksDB was never released for Windows on ARM: the package goes out without it if need be.
    continue-on-error: ${{ matrix.target == 'win32-arm64' }}
    timeout-minutes: 60
    strategy:
      fail-fast: false
      matrix:
        include:
          - { target: linux-x64-glibc, os: ubuntu-24.04, image: quay.io/pypa/manylinux_2_28_x86_64 }
          - { target: linux-arm64-glibc, os: ubuntu-24.04-arm, image: quay.io/pypa/manylinux_2_28_aarch64 }
          - { target: linux-x64-musl, os: ubuntu-24.04, image: 'node:26-alpine' }
          - { target: linux-arm64-musl, os: ubuntu-24.04-arm, image: 'node:26-alpine' }
          - { target: darwin-x64, os: macos-15-intel }
          - { target: darwin-arm64, os: macos-15 }
          - { target: win32-x64, os: windows-2022 }
          - { target: win32-arm64, os: windows-11-arm }
    steps:
      - uses: actions/checkout@de0fac2e4500dabe0009e67214ff5f5447ce83dd # v6.0.2
        with:
          persist-credentials: false
      - uses: actions/setup-node@48b55a011bda9f5d6aeb4c2d9c7362e8dae4041e # v6.4.0
        with:
          node-version: 26
      - run: npm ci --ignore-scripts
      - name: Build here
        if: ${{ !matrix.image }}
        run: |
          bash .ci/install-rust
          node native/packaging/prebuild.mjs
      # manylinux has no Node, so the runner's own is lent to it; Alpine's image has one and lacks the compilers.
      - name: Build in ${{ matrix.image }}
        if: ${{ matrix.image }}
        run: |
          node_folder="$(dirname "$(dirname "$(command -v node)")")"
          docker run --rm -v "$PWD:/source" -v "$node_folder:/node:ro" -w /source "${{ matrix.image }}" sh -euc '
            if [ -f /etc/alpine-release ]; then
              apk add --no-cache build-base curl linux-headers python3
              export RUSTFLAGS="-C target-feature=-crt-static"
              rm -rf node_modules && npm ci --ignore-scripts
            else
              export PATH="/node/bin:/opt/python/cp312-cp312/bin:$PATH"
            fi
            curl --proto "=https" --tlsv1.2 -sSf https://sh.rustup.rs | sh -s -- -y --profile minimal --default-toolchain "$(cat .ci/rust-version)"
            export PATH="$HOME/.cargo/bin:$PATH"
            npm run part -- prebuild
          '
      - uses: actions/upload-artifact@043fb46d1a93c77aae656e7c1c64a875d1fc6a0a # v7.0.1
        with:
          name: prebuild-${{ matrix.target }}
          path: native/*/prebuilds
          if-no-files-found: error

  # One tarball for all of them.
  tarball:
    needs: prebuild
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@de0fac2e4500dabe0009e67214ff5f5447ce83dd # v6.0.2
        with:
          persist-credentials: false
      - uses: actions/setup-node@48b55a011bda9f5d6aeb4c2d9c7362e8dae4041e # v6.4.0
        with:
          node-version: 26
      - uses: actions/download-artifact@3e5f45b2cfb9172054b4087a40e8e0b5a5461e7c # v8.0.1
        with:
          pattern: prebuild-*
          path: native
          merge-multiple: true
      - run: bash .ci/install-rust
      - run: npm ci
      # npm takes a proof of origin only for a package that names the repository that it was built in.
      - run: npm pkg set repository.type=git "repository.url=git+$GITHUB_SERVER_URL/$GITHUB_REPOSITORY.git"
      - run: npm run pack
      - run: npm run part -- client-package dist/package/client/*.tgz
      - run: npm run part -- publish dist/package
      - uses: actions/upload-artifact@043fb46d1a93c77aae656e7c1c64a875d1fc6a0a # v7.0.1
        with:
          name: tarball
          path: dist/package
          if-no-files-found: error

  # Installed without a compiler and taken through the tour (native/packaging/tour.mjs), on each platform that it was made for.
  try-tarball:
    name: tarball on ${{ matrix.os }}
    needs: tarball
    runs-on: ${{ matrix.os }}
    continue-on-error: ${{ matrix.os == 'windows-11-arm' }}
    timeout-minutes: 20
    strategy:
      fail-fast: false
      matrix:
        os: [ubuntu-24.04, ubuntu-24.04-arm, macos-15-intel, macos-15, windows-2022, windows-11-arm]
    steps:
      - uses: actions/checkout@de0fac2e4500dabe0009e67214ff5f5447ce83dd # v6.0.2
        with:
          persist-credentials: false
      - uses: actions/setup-node@48b55a011bda9f5d6aeb4c2d9c7362e8dae4041e # v6.4.0
        with:
          node-version: 26
      - run: npm ci --ignore-scripts
      - uses: actions/download-artifact@3e5f45b2cfb9172054b4087a40e8e0b5a5461e7c # v8.0.1
        with:
          name: tarball
          path: package
      - run: npm run part -- tarball package/*.tgz

  # The same tour on Alpine. Actions do not run in its containers on ARM, so the runner starts one.
  try-tarball-musl:
    name: tarball on Alpine on ${{ matrix.os }}
    needs: tarball
    runs-on: ${{ matrix.os }}
    timeout-minutes: 20
    strategy:
      fail-fast: false
      matrix:
        os: [ubuntu-24.04, ubuntu-24.04-arm]
    steps:
      - uses: actions/checkout@de0fac2e4500dabe0009e67214ff5f5447ce83dd # v6.0.2
        with:
          persist-credentials: false
      - uses: actions/download-artifact@3e5f45b2cfb9172054b4087a40e8e0b5a5461e7c # v8.0.1
        with:
          name: tarball
          path: package
      - run: docker run --rm --init -v "$PWD:/source:ro" -w /source node:26-alpine node native/packaging/tour.mjs package/*.tgz
