name: CI

on:
  push:
    branches: [main]
  pull_request:
  workflow_dispatch:
  workflow_call:

permissions:
  contents: read

concurrency:
  group: ci-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  readme:
    name: The README's commands
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@fbc6f3992d24b796d5a048ff273f7fcc4a7b6c09 # v5.1.0
      - uses: ./.github/actions/prepare
      - run: make demo ARGS=--once
      - run: make down
      - run: make test

  image:
    name: The image builds and starts
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@fbc6f3992d24b796d5a048ff273f7fcc4a7b6c09 # v5.1.0
      - run: docker build -f deploy/image/Dockerfile -t c5c3-orders .
      - run: docker run --rm --read-only c5c3-orders install > /dev/null
      - run: docker run --rm --read-only --entrypoint temporal c5c3-orders --version

  rest:
    name: Admission, life cycles, the manual, the upgrade and outages
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@fbc6f3992d24b796d5a048ff273f7fcc4a7b6c09 # v5.1.0
        with:
          fetch-depth: 0  # the upgrade proof takes the previous release from the history
      - uses: ./.github/actions/prepare
      - run: make test-rest
