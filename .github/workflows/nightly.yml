# Runs what is too long for every commit, and tries new inputs.
name: Nightly

on:
  schedule:
    - cron: "43 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  sweeps:
    runs-on: ubuntu-24.04
    timeout-minutes: 240
    env:
      CHROME: /usr/bin/google-chrome
      # To repeat a failed property test, set this variable to the number of the run.
      PROPTEST_RNG_SEED: ${{ github.run_number }}
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-node@v7
        with:
          node-version: 26
      - run: QUORUMSCOPE_SEEDS=all ./test all extras nightly
      - name: Explore new seeds
        if: ${{ !cancelled() }}
        run: |
          first=$((GITHUB_RUN_NUMBER * 1000))
          for protocol in raft paxos pbft hotstuff hybrid; do
            cargo sweep-cli explore --protocol "$protocol" --seeds "$first..$((first + 1000))" --keep-going
          done
      - if: ${{ !cancelled() }}
        run: tests/planted.py

  trace-validation:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-node@v7
        with:
          node-version: 26
      - run: cargo xtask validate-traces
      - name: Validate new seeds
        if: ${{ !cancelled() }}
        run: |
          first=$((GITHUB_RUN_NUMBER * 50))
          cargo xtask validate-traces --only generated --seeds "$first..$((first + 50))"
