# A release for each tag such as v0.5.0. HACKING.md names the variables and the secret.
name: release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

env:
  VIBEMQ_REGISTRY: ${{ vars.VIBEMQ_REGISTRY }}

jobs:
  check:
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    steps:
      - uses: actions/checkout@v4
      - run: ./dev publish --check

  test:
    needs: check
    uses: ./.github/workflows/test.yml

  # Each architecture also starts its images, and passes a message through them.
  build:
    needs: check
    strategy:
      matrix:
        include:
          - {arch: amd64, runner: ubuntu-24.04}
          - {arch: arm64, runner: ubuntu-24.04-arm}
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v4
      - run: ./dev release "$GITHUB_REF_NAME"
      - uses: actions/upload-artifact@v4
        with:
          name: ${{ matrix.arch }}
          path: build/release
          if-no-files-found: error

  publish:
    needs: [test, build]
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    permissions:
      contents: write
      packages: write
    steps:
      - uses: actions/checkout@v4
      - uses: actions/download-artifact@v4
        with:
          path: build
      - run: ./dev publish build/amd64 build/arm64
        env:
          GH_TOKEN: ${{ github.token }}
          VIBEMQ_REGISTRY_USER: ${{ vars.VIBEMQ_REGISTRY_USER || github.actor }}
          # The token of this run goes to no registry but GitHub's own.
          VIBEMQ_REGISTRY_PASSWORD: >-
            ${{ secrets.VIBEMQ_REGISTRY_PASSWORD || startsWith(vars.VIBEMQ_REGISTRY, 'ghcr.io/') && github.token || '' }}

  # The manual is published by a run of its own, so a failure there does not fail the release.
  pages:
    needs: publish
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    permissions:
      actions: write
      pages: read
    steps:
      - run: |
          if [ "$(gh api "repos/$GH_REPO/pages" --jq .build_type)" = workflow ]; then
            gh workflow run pages.yml --ref "$GITHUB_REF_NAME"
          else
            echo '::notice::The manual is not published, because GitHub Pages is off or its source is not GitHub Actions.'
          fi
        continue-on-error: true
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
