#!/usr/bin/env bash
# A RUSTC_WRAPPER that compiles test executables at level 0. The libraries and programs that they use stay optimised.
# A Cargo profile cannot express this. See docs/explanation/decisions/build-time.md.
# It needs bash, because dash drops variables such as CARGO_BIN_EXE_quorumscope-serve from the environment.
for argument in "$@"; do
    if [ "$argument" = --test ]; then
        exec "$@" -C opt-level=0
    fi
done
exec "$@"
