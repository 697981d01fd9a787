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
      - uses: actions/checkout@v7
      - uses: mamba-org/setup-micromamba@v3
      - run: sudo apt-get update && sudo apt-get install --yes dpkg-dev help2man
      # llvm-tools has the llvm-profdata that matches the compiler's LLVM, for the profile-guided build.
      - run: rustup toolchain install 1.100 --profile minimal --component llvm-tools && rustup default 1.100
      - run: scripts/check glibc
      - uses: actions/upload-artifact@v7
        with:
          name: splay-${{ runner.arch }}
          path: target/package
          if-no-files-found: error
