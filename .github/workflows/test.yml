name: Test

on:
  push:
    branches: [main]
  pull_request:
  # release.yml calls this workflow before it publishes.
  workflow_call:

permissions:
  contents: read

concurrency:
  group: test-${{ github.ref }}
  cancel-in-progress: true

jobs:
  all:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    env:
      # Ubuntu lets Chrome start its sandbox, but not an unpackaged Chromium.
      CHROME: /usr/bin/google-chrome
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-node@v7
        with:
          node-version: 26
      - run: ./test all
      - if: failure()
        uses: actions/upload-artifact@v7
        with:
          name: failed-browser-tests
          path: target/browser-tests
          if-no-files-found: ignore

  extras:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    env:
      CHROME: /usr/bin/google-chrome
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-node@v7
        with:
          node-version: 26
      - run: ./test extras

  # Builds each crate for crates.io from its archive. `cargo package --workspace` would also select the private crates.
  crates:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - run: rustup toolchain install --no-self-update
      - run: cargo publish --workspace --locked --dry-run
