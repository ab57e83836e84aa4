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
      pieces: ${{ steps.list.outputs.pieces }}
    steps:
      - uses: actions/checkout@v6
        with: {persist-credentials: false}
      - id: list
        run: echo "pieces=$(grep -oE '^long/[a-z-]+' integration/long.mk | jq -Rnc '[inputs, "test-server"]')" >>"$GITHUB_OUTPUT"
  test:
    needs: list
    strategy:
      fail-fast: false
      matrix:
        piece: ${{ fromJSON(needs.list.outputs.pieces) }}
    runs-on: ${{ vars.LONG_RUNNER || 'ubuntu-24.04' }}
    timeout-minutes: 1380
    container:
      image: golang:1.26-bookworm
      options: --privileged --init --volume /tmp # for namespaces, libvirt and overlay mounts
    steps:
      - uses: actions/checkout@v6
        with: {fetch-depth: 0, persist-credentials: false}
      - uses: ./.github/actions/tools
      - run: make "$PIECE"
        env:
          PIECE: ${{ matrix.piece }}
