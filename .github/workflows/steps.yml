name: Steps of scripts/check

on:
  workflow_call:
    inputs:
      steps:
        type: string
        required: true
      machine:
        type: string
        default: ubuntu-24.04
      minutes:
        type: number
        default: 45

permissions:
  contents: read

jobs:
  check:
    runs-on: ${{ inputs.machine }}
    timeout-minutes: ${{ inputs.minutes }}
    # The tests use Debian's servers, and make namespaces and small disks as root.
    container:
      image: rust:1.100-trixie
      options: --privileged --init
    steps:
      - uses: actions/checkout@v7
        with:
          # The upgrade test builds the previous release from the history.
          fetch-depth: 0
      - uses: actions/setup-node@v7
        with:
          node-version: 26
      - uses: mamba-org/setup-micromamba@v3
      - uses: taiki-e/install-action@nextest
      - uses: Swatinem/rust-cache@v2
        with:
          key: ${{ inputs.steps }}
      - run: git config --global --add safe.directory "$PWD"
      - run: read -ra steps <<<"$STEPS" && bash .ci/run "${steps[@]}"
        shell: bash
        env:
          STEPS: ${{ inputs.steps }}
          # The kubelets of the tests need control groups of version 1, which these machines lack.
          SPLAY_MACHINES: ssh sites mishaps slurm
