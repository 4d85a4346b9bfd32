#!/usr/bin/env bash
# Runs `cargo publish --workspace` until crates.io has this version of every crate. It is safe to run again.
#
# Cargo orders and uploads the crates. But it fails if one of them is published already (rust-lang/cargo#13397), and it
# does not wait for the rate limit (rust-lang/cargo#13530).
set -euo pipefail

# crates.io accepts five new crates at once, and then one every ten minutes.
readonly RATE_LIMIT_WAIT_SECONDS=600

crates=$(cargo metadata --locked --no-deps --format-version 1 |
    jq -r '.packages[] | select(.publish != []) | "\(.name)@\(.version)"')
log=$(mktemp)
trap 'rm "$log"' EXIT

# Each wait admits at least one crate, so one attempt per crate is enough, plus one that may start inside the limit.
for _ in $crates extra; do
    excluded=()
    missing=()
    for crate in $crates; do
        # Without `--registry`, Cargo would find the crate in the workspace.
        if cargo info --quiet --registry crates-io "$crate" >/dev/null 2>&1; then
            excluded+=("--exclude=${crate%@*}")
        else
            missing+=("$crate")
        fi
    done
    if [ ${#missing[@]} = 0 ]; then
        echo "crates.io has every crate already"
        exit
    fi

    echo "publishing ${missing[*]}"
    # test.yml has built the archives. `--no-verify` keeps the dependencies' build scripts away from the token.
    if cargo publish --workspace --locked --no-verify "${excluded[@]}" 2>&1 | tee "$log"; then
        exit
    fi
    grep -q 'status 429' "$log" || exit 1
    echo "waiting $RATE_LIMIT_WAIT_SECONDS s for the rate limit of crates.io"
    sleep "$RATE_LIMIT_WAIT_SECONDS"
done

echo "error: crates.io still limits the rate; run this again later" >&2
exit 1
