#!/bin/sh
# A RUSTC_WRAPPER that compiles test executables at level 0. The libraries and programs that they use stay optimised.
# A Cargo profile cannot express this. See docs/explanation/decisions/build-time.md.
for argument in "$@"; do
    if [ "$argument" = --test ]; then
        exec "$@" -C opt-level=0
    fi
done
exec "$@"
