# The tests of each change, and of a release.
name: test

on:
  push:
    branches: [main]
  pull_request:
  workflow_call:

permissions:
  contents: read

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    container:
      image: debian:12
      # Tests make namespaces and mounts, and run programs from /dev/shm.
      options: --privileged --init --tmpfs /dev/shm:exec,size=4g
    env:
      VMQ_THIRD: ${{ github.sha }} # without git in the container, the checkout has no history
    steps:
      - uses: actions/checkout@v4
      - run: bash .ci/run
      - uses: actions/upload-artifact@v4
        if: ${{ failure() }}
        with:
          name: logs
          path: build-test/logs
