name: Tests

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

jobs:
  tests:
    strategy:
      fail-fast: false
      matrix:
        machine: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.machine }}
    timeout-minutes: 60
    # The tests use Debian's servers, and make namespaces and small disks as root.
    container:
      image: rust:1.95-trixie
      options: --privileged --init
    steps:
      - uses: actions/checkout@v5
      - uses: mamba-org/setup-micromamba@v2
      - uses: taiki-e/install-action@nextest
      - run: git config --global --add safe.directory "$PWD"
      - run: bash .ci/run
        env:
          # The kubelets of the tests need control groups of version 1, which these machines lack.
          SPLAY_MACHINES: ssh slurm
