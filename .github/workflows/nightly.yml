# All tests in all builds, where a flaky test fails; the two commands on Debian 13; the images; the packages; the fuzz targets;
# random clients and simulated clusters, with new seeds; a long run.
name: nightly

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  test-all:
    runs-on: ubuntu-24.04
    timeout-minutes: 240
    container:
      image: debian:12
      options: --privileged --init --tmpfs /dev/shm:exec,size=4g
    env:
      VMQ_CI: 1
    steps:
      - uses: actions/checkout@v4
      # The parts of ./dev test all, without tsan.
      - run: ./dev test --strict release asan lto lint armhf distcheck
      - uses: actions/upload-artifact@v4
        if: ${{ failure() }}
        with:
          name: logs-all
          path: build-test/logs

  tsan:
    runs-on: ubuntu-24.04
    timeout-minutes: 240
    container:
      image: debian:12
      options: --privileged --init --tmpfs /dev/shm:exec,size=4g
    env:
      VMQ_CI: 1
    steps:
      - uses: actions/checkout@v4
      - run: ./dev test --strict tsan
      - uses: actions/upload-artifact@v4
        if: ${{ failure() }}
        with:
          name: logs-tsan
          path: build-test/logs

  # This job and the next print the script or seed that fails.
  soak:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    container:
      image: debian:12
      options: --privileged --init --tmpfs /dev/shm:exec,size=4g
    env:
      TMPDIR: /dev/shm
      VMQ_PATIENCE: 5 # as in ./dev test, because the machine may be busy
    steps:
      - uses: actions/checkout@v4
      - run: ./dev soak 20 asan

  simulate:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    container:
      image: debian:12
      options: --privileged --init --tmpfs /dev/shm:exec,size=4g
    env:
      TMPDIR: /dev/shm
    steps:
      - uses: actions/checkout@v4
      - run: ./dev simulate 600

  container:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v4
      - run: ./dev container
      - uses: actions/upload-artifact@v4
        if: ${{ failure() }}
        with:
          name: logs-container
          path: build-container/logs

  compose:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v4
      - run: docker pull debian:bookworm-slim
      - run: sudo ./dev compose 2>&1 | tee compose.log
        shell: bash # with pipefail
      - uses: actions/upload-artifact@v4
        if: ${{ failure() }}
        with:
          name: logs-compose
          path: compose.log

  hosts:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    container:
      image: debian:12
      options: --privileged --init
    steps:
      # Without git, the checkout has no history.
      - run: apt-get update && apt-get install -y --no-install-recommends ca-certificates git
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: ./dev hosts bf667511
      # The last release whose data is in /var/lib/private.
      - run: VMQ_DEBS=build/deb ./dev hosts 0b1a7578 -- 'the way back' 'an upgrade leaves'

  # GitHub ends a job after six hours, and the packages are built first.
  endure:
    runs-on: ubuntu-24.04
    timeout-minutes: 330
    container:
      image: debian:12
      options: --init
    steps:
      - uses: actions/checkout@v4
      - run: ./dev endure 240
      - uses: actions/upload-artifact@v4
        if: ${{ always() }}
        with:
          name: samples-endure
          path: build/endure

  fuzz:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    container: debian:12
    steps:
      - uses: actions/checkout@v4
      - run: ./dev fuzz
      - uses: actions/upload-artifact@v4
        if: ${{ failure() }}
        with:
          name: inputs-fuzz
          path: |
            build-fuzz/crash-*
            build-fuzz/leak-*
            build-fuzz/oom-*
            build-fuzz/timeout-*
