# Runs the README's commands on each system. The checks that a change must pass are in .ci/run.
name: README commands

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

jobs:
  commands:
    name: ${{ matrix.os }}
    runs-on: ${{ matrix.os }}
    timeout-minutes: 50
    strategy:
      fail-fast: false
      matrix:
        include:
          - os: ubuntu-latest
            benchmark: ./bench.sh run million
            test: go test ./...
          - os: macos-latest
            benchmark: ./bench.sh run million
            test: go test ./...
          - os: windows-latest
            benchmark: go run ./cluster_benchmark run million
            test: go test -short ./wal/... ./netio
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0 # the whole history, as in a user's clone
          persist-credentials: false
      - uses: actions/setup-go@v7
        with:
          go-version: stable
          check-latest: true
      - run: ${{ matrix.benchmark }}
      - run: ${{ matrix.test }}
