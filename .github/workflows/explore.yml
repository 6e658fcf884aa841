# A search with fresh seeds. A failure is a new finding, which the last commit need not have caused.
name: Explore

on:
  schedule:
    - cron: "17 1 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  explore:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v5
      - uses: ./.github/actions/prepare
      - run: make explore
      - if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: failing-stories
          path: build/stories
