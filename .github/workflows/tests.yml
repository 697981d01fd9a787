name: Tests

on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: "17 2 * * 0"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  lint:
    uses: ./.github/workflows/steps.yml
    with:
      steps: lint reference book docs

  tests:
    strategy:
      fail-fast: false
      matrix:
        machine: [ubuntu-24.04, ubuntu-24.04-arm]
    uses: ./.github/workflows/steps.yml
    with:
      machine: ${{ matrix.machine }}
      steps: quick-tests slow-tests api pages readme package

  lab:
    strategy:
      fail-fast: false
      matrix:
        machine: [ubuntu-24.04, ubuntu-24.04-arm]
    uses: ./.github/workflows/steps.yml
    with:
      machine: ${{ matrix.machine }}
      steps: cluster lab limits

  long:
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    strategy:
      fail-fast: false
      matrix:
        steps: [long, grid]
    uses: ./.github/workflows/steps.yml
    with:
      steps: ${{ matrix.steps }}
      minutes: 300
