name: Long tests
on:
  schedule:
    - cron: "17 1 * * *"
  workflow_dispatch:
permissions:
  contents: read
concurrency: long-tests
jobs:
  list:
    runs-on: ubuntu-24.04
    outputs:
      suites: ${{ steps.list.outputs.suites }}
    steps:
      - uses: actions/checkout@v6
        with: {persist-credentials: false}
      - id: list
        run: echo "suites=$(grep -oE '^long/[a-z-]+' integration/long.mk | jq -Rnc '[inputs, "test-server"]')" >>"$GITHUB_OUTPUT"
  test:
    needs: list
    strategy:
      fail-fast: false
      matrix:
        suite: ${{ fromJSON(needs.list.outputs.suites) }}
    runs-on: ${{ vars.LONG_RUNNER || 'ubuntu-24.04' }}
    timeout-minutes: 240
    container:
      image: golang:1.26-bookworm
      options: --privileged --init --volume /tmp # for namespaces, libvirt and overlay mounts
    steps:
      - uses: actions/checkout@v6
        with: {fetch-depth: 0, persist-credentials: false}
      - uses: ./.github/actions/tools
      - run: make "$SUITE"
        env:
          SUITE: ${{ matrix.suite }}
  search:
    runs-on: ${{ vars.LONG_RUNNER || 'ubuntu-24.04' }}
    timeout-minutes: 350
    container:
      image: golang:1.26-bookworm
      options: --privileged --init --volume /tmp
    steps:
      - uses: actions/checkout@v6
        with: {fetch-depth: 0, persist-credentials: false}
      - uses: ./.github/actions/tools
      # The cache carries the record from one night to the next. Each artifact has a copy, and that night's logs.
      - uses: actions/cache/restore@v5
        with:
          path: .cache/gate/search.jsonl
          key: search-${{ github.run_id }}-${{ github.run_attempt }}
          restore-keys: search-
      - run: make setup
      - run: make search FOR=4h
      - if: always()
        uses: actions/cache/save@v5
        with:
          path: .cache/gate/search.jsonl
          key: search-${{ github.run_id }}-${{ github.run_attempt }}
      - if: always()
        uses: actions/upload-artifact@v6
        with:
          name: search-${{ github.run_attempt }}
          include-hidden-files: true
          path: |
            .cache/gate/search.jsonl
            .cache/gate/logs
            .cache/gate/worktrees/long-fuzz-*/**/testdata/fuzz
