name: CI
on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
permissions:
  contents: read
env:
  # The variable is optional: see CONTRIBUTING.md.
  DEBIAN_MIRROR: ${{ vars.DEBIAN_MIRROR }}
  MAINSTAY_TEST_ENGINE: ${{ vars.DEBIAN_MIRROR && 'current' || 'installed' }}
jobs:
  gate:
    runs-on: ubuntu-latest
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with: {fetch-depth: 0} # the upgrade tests build earlier releases
      - uses: actions/setup-go@b7ad1dad31e06c5925ef5d2fc7ad053ef454303e # v7.0.0
        with: {go-version: "1.27"}
      - run: sudo apt-get install debian-archive-keyring
      - run: sudo --preserve-env=DEBIAN_MIRROR,MAINSTAY_TEST_ENGINE env "PATH=$PATH" .ci/run
  without-root:
    name: make ${{ matrix.target }}
    runs-on: ubuntu-latest
    timeout-minutes: 30
    strategy:
      fail-fast: false
      matrix:
        target: [test, govulncheck]
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
      - uses: actions/setup-go@b7ad1dad31e06c5925ef5d2fc7ad053ef454303e # v7.0.0
        with: {go-version: "1.27"}
      - run: make ${{ matrix.target }}
  test-all:
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    runs-on: ubuntu-latest
    timeout-minutes: 360
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with: {fetch-depth: 0}
      - uses: actions/setup-go@b7ad1dad31e06c5925ef5d2fc7ad053ef454303e # v7.0.0
        with: {go-version: "1.27"}
      - run: sudo apt-get install debian-archive-keyring
      - run: sudo --preserve-env=DEBIAN_MIRROR,MAINSTAY_TEST_ENGINE env "PATH=$PATH" make test-all
