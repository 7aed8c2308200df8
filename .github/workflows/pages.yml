# Publishes the manual with GitHub Pages. The workflow `release` starts it, and so can you.
name: pages

on:
  workflow_dispatch:

permissions:
  contents: read

concurrency: pages

jobs:
  publish:
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions:
      contents: read
      pages: write
      id-token: write
    environment:
      name: github-pages
      url: ${{ steps.deploy.outputs.page_url }}
    steps:
      - uses: actions/checkout@v4
      - run: ./dev manual
      - uses: actions/upload-pages-artifact@v3
        with:
          path: build/manual
      - id: deploy
        uses: actions/deploy-pages@v4
