name: Packages

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  packages:
    strategy:
      matrix:
        machine: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.machine }}
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v5
      - uses: mamba-org/setup-micromamba@v2
      - run: sudo apt-get update && sudo apt-get install --yes dpkg-dev help2man
      - run: rustup toolchain install && rustup component add llvm-tools
      - run: scripts/check glibc
      - uses: actions/upload-artifact@v4
        with:
          name: splay-${{ runner.arch }}
          path: target/package
          if-no-files-found: error
